//! A minimal HTTP GET for the readiness and metrics pages of a node.

use std::{
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};

use anyhow::{Context, Result};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

/// Port of a node's HTTP server.
pub const PORT: u16 = 9090;

/// Returns status and body of a page.
///
/// # Errors
/// If there is no response in time.
pub async fn get(address: Ipv4Addr, path: &str, within: Duration) -> Result<(u16, String)> {
    let response = timeout(within, ask(address, path)).await??;
    let (head, body) = response
        .split_once("\r\n\r\n")
        .context("the response is not HTTP")?;
    let status = head
        .split(' ')
        .nth(1)
        .context("the response has no status")?;
    Ok((status.parse()?, body.to_owned()))
}

async fn ask(address: Ipv4Addr, path: &str) -> Result<String> {
    let mut stream = TcpStream::connect(SocketAddr::from((address, PORT))).await?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await?;
    Ok(String::from_utf8_lossy(&response).into_owned())
}
