//! The service of the model: the gate and the steps of the guide, and a step in each other phase.

use std::time::Duration;

use quorate::rules::{Gate, InOutage, Promotion, Service, Step, StepPhase, Work};
use quorate::telling::fixtures::service;

fn step(name: &str, phase: StepPhase, in_outage: InOutage) -> Step {
    Step {
        name: name.parse().unwrap(),
        phase,
        work: Work::Action {
            action: name.parse().unwrap(),
            timeout: Duration::from_secs(60),
        },
        in_outage,
        is_optional: false,
    }
}

pub fn service_with_steps(regions: usize, promotion: Promotion) -> Service {
    let mut app = service("app", &["eu", "us", "ap"][..regions]);
    app.policy.promotion = promotion;
    app.gates = vec![Gate {
        action: "lag".parse().unwrap(),
        max_lag: Some(Duration::from_secs(10)),
        interval: Duration::from_secs(2),
        timeout: Duration::from_secs(5),
    }];
    app.steps = vec![
        step("scale", StepPhase::Prepare, InOutage::Need),
        step("fence", StepPhase::Fence, InOutage::Try),
        Step {
            work: Work::LeaseWait {
                unless: "fence".parse().ok(),
            },
            ..step("lease", StepPhase::Fence, InOutage::Need)
        },
        step("catch-up", StepPhase::Fence, InOutage::Try),
        step("promote", StepPhase::Promote, InOutage::Need),
        step("route", StepPhase::Traffic, InOutage::Need),
        Step {
            is_optional: true,
            ..step("purge", StepPhase::After, InOutage::Need)
        },
    ];
    app
}
