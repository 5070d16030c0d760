//! The parts of the benchmark that must be optimised, because their own cost would distort a figure.

mod endpoints;
mod grpc;
mod leaders;
mod requests;

fn main() -> std::io::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    match arguments[..] {
        ["endpoints", ref healthy @ ..] => runtime.block_on(endpoints::serve(healthy)),
        ["loop", address, path, count, interval, group] => {
            let [count, interval, group] =
                [count, interval, group].map(|text| text.parse().expect("a number"));
            let address = address.parse().expect("an address");
            runtime.block_on(requests::repeat(address, path, count, interval, group))
        }
        ["leaders", dir, addresses, ref task @ ..] => runtime.block_on(async {
            let client = leaders::Client::connect(dir.as_ref(), addresses).await;
            let took = match task {
                ["read"] => client.time_reads().await,
                [signal, pid] => {
                    client
                        .lose_leader(pid.parse().expect("a pid"), signal.parse()?)
                        .await
                }
                _ => panic!("unexpected task: {task:?}"),
            };
            println!("{}", took.as_secs_f64());
            Ok(())
        }),
        _ => panic!("unexpected arguments: {arguments:?}"),
    }
}
