//! Two ways to run five steps in a row on Restate. Both return 10.

use std::net::SocketAddr;

use restate_sdk::prelude::*;

struct Bench;

#[service]
impl Bench {
    /// Runs the steps inside the handler.
    #[handler]
    async fn steps(&self, context: Context<'_>) -> Result<u64, HandlerError> {
        let mut sum = 0;
        for step in 0..5_u64 {
            sum += context.run(move || async move { Ok(step) }).await?;
        }
        Ok(sum)
    }

    /// Has the server dispatch each step, as Longhaul dispatches activities.
    #[handler]
    async fn calls(&self, context: Context<'_>) -> Result<u64, HandlerError> {
        let mut sum = 0;
        for step in 0..5_u64 {
            sum += context
                .service_client::<EchoClient>()
                .echo(step)
                .call()
                .await?;
        }
        Ok(sum)
    }
}

struct Echo;

#[service]
impl Echo {
    #[handler]
    async fn echo(&self, _context: Context<'_>, step: u64) -> Result<u64, HandlerError> {
        Ok(step)
    }
}

pub async fn serve(address: SocketAddr) {
    let endpoint = Endpoint::builder().bind(Bench).bind(Echo).build();
    HttpServer::new(endpoint).listen_and_serve(address).await;
}
