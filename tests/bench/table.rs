//! The table that the benchmarks print.

use std::time::SystemTime;

/// What was measured, with each program's figures.
#[derive(Default)]
pub struct Table(Vec<(String, Programs)>);

type Programs = Vec<(String, Vec<f64>)>;

impl Table {
    /// Adds the figure of one round.
    pub fn add(&mut self, what: &str, program: &str, figure: f64) {
        note(&format!("{what}: {program}: {}", short(figure)));
        entry(entry(&mut self.0, what), program).push(figure);
    }

    /// Prints a line for each program. `tests/run.sh` joins the tables of all parts by the first word.
    pub fn print(mut self) {
        println!(
            "TABLE: {:<48} {:>8} {:>8} {:>8} {:>7}",
            "", "minimum", "median", "maximum", "rounds"
        );
        for (what, programs) in &mut self.0 {
            println!("TABLE: {what}");
            for (program, figures) in programs {
                figures.sort_by(f64::total_cmp);
                let rounds = figures.len();
                let median = f64::midpoint(figures[(rounds - 1) / 2], figures[rounds / 2]);
                let [minimum, median, maximum] =
                    [figures[0], median, figures[rounds - 1]].map(short);
                println!(
                    "TABLE:     {program:<44} {minimum:>8} {median:>8} {maximum:>8} {rounds:>7}"
                );
            }
        }
    }
}

/// Prints a line at once, with the time as the nodes' logs have it.
pub fn note(text: &str) {
    eprintln!(
        "{} {text}",
        humantime::format_rfc3339_millis(SystemTime::now())
    );
}

pub fn figure(count: impl TryInto<u32>) -> f64 {
    count.try_into().ok().expect("a small number").into()
}

fn entry<'a, T: Default>(list: &'a mut Vec<(String, T)>, key: &str) -> &'a mut T {
    let at = list
        .iter()
        .position(|(known, _)| known == key)
        .unwrap_or_else(|| {
            list.push((key.to_owned(), T::default()));
            list.len() - 1
        });
    &mut list[at].1
}

fn short(figure: f64) -> String {
    let decimals = match figure {
        100.0.. => 0,
        10.0.. => 1,
        _ => 2,
    };
    format!("{figure:.decimals$}")
}
