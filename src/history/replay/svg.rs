//! The plot: for each service the regions' health, and the region that was answered, as it was and under both policies.

use std::{fmt::Write as _, time::Duration};

use time::{OffsetDateTime, UtcOffset};

use super::report::{PolicyOutcome, Report, SwitchLine, Timeline};
use quorate_rules::{human_duration, is_unprintable};

const WIDTH: u64 = 1200;
const LEFT: u64 = 190;
const RIGHT: u64 = 24;
const TOP: u64 = 64;
const BAR: u64 = 16;
const ROW: u64 = BAR + 5;
const BETWEEN_SERVICES: u64 = 18;
const SERVICES_LIMIT: usize = 24;
/// One colour per region, in order of preference; more regions reuse them. They also differ in lightness.
const REGION_COLOURS: [&str; 6] = [
    "#1f6fb2", "#e08a1e", "#6b4fa0", "#2f9e8f", "#b0446f", "#7a7a2a",
];
const PASSING: &str = "#bfe3c4";
const FAILING: &str = "#d64545";
const UNCLEAR: &str = "#dddddd";
const BLACK: &str = "#111111";

/// The report as an SVG 1.1 document.
pub fn svg(report: &Report) -> String {
    let (from, to) = (report.recording.from_wall_ms, report.recording.to_wall_ms);
    let services = eventful_services(report);
    let height = TOP
        + services
            .iter()
            .map(|service| height_of(service))
            .sum::<u64>()
        + 56;
    let mut plot = Plot {
        from,
        span: to.saturating_sub(from).max(1),
        svg: String::new(),
    };
    plot.line(&format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{WIDTH}\" \
         height=\"{height}\" viewBox=\"0 0 {WIDTH} {height}\" font-family=\"sans-serif\">\n\
         <title>Quorate: a replay under another policy</title>\n<rect width=\"100%\" height=\"100%\" fill=\"#ffffff\"/>"
    ));
    plot.text(
        LEFT,
        20,
        "start",
        14,
        &format!(
            "{} {} to {} {} UTC",
            date(from),
            clock(from),
            date(to),
            clock(to)
        ),
    );
    let summary = |name: &str, of: &PolicyOutcome| {
        format!(
            "{name}: {} automatic, {} false, {} missed",
            of.automatic,
            of.false_switches,
            of.missed.len()
        )
    };
    plot.text(
        LEFT,
        38,
        "start",
        11,
        &summary("recorded policy", &report.recorded),
    );
    plot.text(
        LEFT,
        54,
        "start",
        11,
        &summary("candidate policy", &report.candidate),
    );
    let left_out = report.timeline.len() - services.len();
    if left_out > 0 {
        plot.text(
            WIDTH - RIGHT,
            20,
            "end",
            11,
            &format!("{left_out} more services are not drawn"),
        );
    }
    let mut y = TOP;
    for service in services {
        plot.service(report, service, y);
        y += height_of(service);
    }
    plot.axis(y);
    plot.legend(y + 36);
    plot.line("</svg>");
    plot.svg
}

/// Services with a switch or an outage; all if there are none.
fn eventful_services(report: &Report) -> Vec<&Timeline> {
    let is_eventful = |of: &&Timeline| {
        let moves = of.active_regions.iter().any(|course| course.len() > 1);
        moves
            || report
                .outages
                .iter()
                .any(|outage| outage.service == of.service)
    };
    let mut services: Vec<_> = report.timeline.iter().filter(is_eventful).collect();
    if services.is_empty() {
        services.extend(&report.timeline);
    }
    services.truncate(SERVICES_LIMIT);
    services
}

fn height_of(service: &Timeline) -> u64 {
    (service.regions.len() as u64 + 3) * ROW + BETWEEN_SERVICES
}

struct Plot {
    /// Wall time at the left edge, and from there to the right one, in ms.
    from: u64,
    span: u64,
    svg: String,
}

impl Plot {
    fn line(&mut self, element: &str) {
        self.svg.push_str(element);
        self.svg.push('\n');
    }

    fn text(&mut self, x: u64, y: u64, anchor: &str, size: u64, text: &str) {
        let text = escaped(text);
        self.line(&format!(
            "<text x=\"{x}\" y=\"{y}\" text-anchor=\"{anchor}\" font-size=\"{size}\">{text}</text>"
        ));
    }

    fn x(&self, wall: u64) -> u64 {
        let inside = u128::from(wall.saturating_sub(self.from).min(self.span));
        LEFT + u64::try_from(inside * u128::from(WIDTH - LEFT - RIGHT) / u128::from(self.span))
            .unwrap_or(0)
    }

    fn service(&mut self, report: &Report, service: &Timeline, mut y: u64) {
        self.line("<g class=\"service\">");
        self.text(8, y + 12, "start", 13, &service.service);
        for (region, changes) in &service.regions {
            self.text(LEFT - 8, y + 12, "end", 11, region);
            for (i, (since, health)) in changes.iter().enumerate() {
                let fill = match *health {
                    "passing" => PASSING,
                    "failing" => FAILING,
                    _ => UNCLEAR,
                };
                let until = changes.get(i + 1).map(|(until, _)| *until);
                self.bar(
                    "seen",
                    (*since, until),
                    y,
                    fill,
                    &format!("{region}: {health} from {}", clock(*since)),
                );
            }
            y += ROW;
        }
        let [actual, recorded, candidate] = &service.active_regions;
        for (name, course, switches) in [
            ("actual", actual, &report.actual),
            ("recorded policy", recorded, &report.recorded.switches),
            ("candidate policy", candidate, &report.candidate.switches),
        ] {
            self.text(LEFT - 8, y + 12, "end", 11, name);
            for (i, (since, regions)) in course.iter().enumerate() {
                let Some(primary) = regions.first() else {
                    continue;
                };
                let target = regions.join(" + ");
                let place = service
                    .regions
                    .iter()
                    .position(|(region, _)| region == primary)
                    .unwrap_or(0);
                let fill = REGION_COLOURS[place % REGION_COLOURS.len()];
                let until = course.get(i + 1).map(|(until, _)| *until);
                self.bar(
                    "active",
                    (*since, until),
                    y,
                    fill,
                    &format!("{target} from {}", clock(*since)),
                );
                let x = self.x(*since);
                if self.x(until.unwrap_or(u64::MAX)) > x + 10 * target.len() as u64 {
                    self.line("<g fill=\"#ffffff\">");
                    self.text(x + 10, y + 12, "start", 10, &target);
                    self.line("</g>");
                }
            }
            for switch in switches
                .iter()
                .filter(|switch| switch.service == service.service && switch.from.is_some())
            {
                self.switch(switch, y);
            }
            y += ROW;
        }
        self.line("</g>");
    }

    fn bar(
        &mut self,
        class: &str,
        (since, until): (u64, Option<u64>),
        y: u64,
        fill: &str,
        title: &str,
    ) {
        let x = self.x(since);
        // At least a pixel, so that short ones are visible.
        let width = self.x(until.unwrap_or(u64::MAX)).saturating_sub(x).max(1);
        let title = escaped(title);
        self.line(&format!(
            "<rect class=\"{class}\" x=\"{x}\" y=\"{y}\" width=\"{width}\" height=\"{BAR}\" fill=\"{fill}\"><title>{title}</title></rect>"
        ));
    }

    /// A line across the row, and a cross if the switch was false.
    fn switch(&mut self, switch: &SwitchLine, y: u64) {
        let SwitchLine { epoch, cause, .. } = switch;
        let to = switch.active_regions.join(" + ");
        let mut title = format!(
            "epoch {epoch}: {cause} to {to} at {}",
            clock(switch.wall_ms)
        );
        if let Some(detection) = switch.detection_ms {
            let _ = write!(
                title,
                ", {} after the first failure",
                human_duration(Duration::from_millis(detection))
            );
        }
        let x = self.x(switch.wall_ms);
        let (mut class, mut colour, mut cross) = ("switch", BLACK, String::new());
        if let Some(why) = &switch.false_because {
            let _ = write!(title, "; false: {why}");
            (class, colour) = ("switch false", FAILING);
            let path = cross_at(x - 5, y + BAR / 2 - 5);
            // A white edge, so that it is visible on any colour.
            cross = format!(
                "<path d=\"{path}\" stroke=\"#ffffff\" stroke-width=\"6\"/><path d=\"{path}\"/>"
            );
        }
        let (top, bottom, title) = (y - 3, y + BAR + 3, escaped(&title));
        self.line(&format!(
            "<g class=\"{class}\" stroke=\"{colour}\" stroke-width=\"2\"><title>{title}</title>\
             <line x1=\"{x}\" y1=\"{top}\" x2=\"{x}\" y2=\"{bottom}\"/>{cross}</g>"
        ));
    }

    /// At most ten marks, whole seconds, minutes, hours or days apart.
    fn axis(&mut self, y: u64) {
        const STEPS: [u64; 14] = [
            1, 5, 15, 30, 60, 300, 900, 1800, 3600, 10_800, 21_600, 43_200, 86_400, 604_800,
        ];
        let step = STEPS
            .iter()
            .map(|s| s * 1000)
            .find(|step| self.span / step <= 9)
            .unwrap_or(604_800_000);
        let mut at = self.from.div_ceil(step) * step;
        while at <= self.from + self.span {
            let x = self.x(at);
            self.line(&format!(
                "<line x1=\"{x}\" y1=\"{TOP}\" x2=\"{x}\" y2=\"{y}\" stroke=\"#999999\" stroke-dasharray=\"1 3\"/>"
            ));
            let label = if step >= 86_400_000 {
                date(at)
            } else {
                clock(at)
            };
            self.text(x, y + 12, "middle", 10, &label);
            at += step;
        }
    }

    fn legend(&mut self, y: u64) {
        let entries = [
            (PASSING, "most sites see it pass"),
            (FAILING, "most sites see it fail"),
            (UNCLEAR, "no majority either way"),
            (BLACK, "switch"),
        ];
        let mut x = LEFT;
        for (fill, text) in entries {
            let width = if fill == BLACK { 2 } else { 12 };
            self.line(&format!(
                "<rect x=\"{x}\" y=\"{}\" width=\"{width}\" height=\"12\" fill=\"{fill}\"/>",
                y - 10
            ));
            self.text(x + 18, y, "start", 11, text);
            x += 180;
        }
        self.line(&format!(
            "<path d=\"{}\" stroke=\"{FAILING}\" stroke-width=\"2\"/>",
            cross_at(x, y - 9)
        ));
        self.text(x + 18, y, "start", 11, "false switch");
    }
}

fn cross_at(x: u64, y: u64) -> String {
    format!("M{x} {y}l10 10m0 -10l-10 10")
}

/// Text for XML 1.0: without the characters that it does not allow.
fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            c if is_unprintable(c) || matches!(c, '\u{fffe}' | '\u{ffff}') => out.push('\u{fffd}'),
            c => out.push(c),
        }
    }
    out
}

fn utc(wall: u64) -> OffsetDateTime {
    let nanos = i128::from(wall) * 1_000_000;
    OffsetDateTime::from_unix_timestamp_nanos(nanos)
        .unwrap_or(OffsetDateTime::UNIX_EPOCH)
        .to_offset(UtcOffset::UTC)
}

/// `14:02:09`
fn clock(wall: u64) -> String {
    let (hour, minute, second) = utc(wall).to_hms();
    format!("{hour:02}:{minute:02}:{second:02}")
}

/// `2026-11-23`
fn date(wall: u64) -> String {
    utc(wall).date().to_string()
}
