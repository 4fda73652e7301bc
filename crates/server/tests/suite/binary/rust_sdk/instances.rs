//! The calls of clients.

use std::time::SystemTime;

use super::*;

#[tokio::test]
async fn an_id_is_taken_until_its_instance_has_ended_or_is_purged() {
    scenario(program(), async |client| {
        let start = || client.start(waits, ()).id("order");
        let instance = start().tag("team", "pay").await?;
        assert_eq!(instance.started().await?.tags["team"], "pay");
        assert!(matches!(
            start().await,
            Err(client::Error::AlreadyExists(_))
        ));
        instance.raise(NEXT, 1).await?;
        assert_eq!(instance.result().await?, 3);

        assert!(matches!(
            start().once().await,
            Err(client::Error::AlreadyExists(_))
        ));
        start().await?.raise(NEXT, 2).await?;
        assert_eq!(instance.result().await?, 4);

        assert!(instance.purge().await?);
        assert!(!instance.purge().await?);
        assert!(matches!(
            instance.state().await,
            Err(client::Error::NotFound(_))
        ));
        assert!(matches!(
            instance.raise(NEXT, 1).await,
            Err(client::Error::NotFound(_))
        ));
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn instances_are_suspended_resumed_and_terminated_with_their_children() {
    async fn parent(ctx: Ctx, (): ()) -> Result<u32> {
        ctx.child(waits, ()).id("child").await
    }
    scenario(program().orchestration(parent), async |client| {
        let instance = client.start(waits, ()).await?;
        until_waiting(&instance).await?;
        instance.suspend("a check").await?;
        instance.raise(NEXT, 1).await?;

        let (parent, child) = (client.start(parent, ()).await?, client.instance(waits, "child"));
        until_waiting(&child).await?;
        parent.terminate("enough").await?;
        for ended in [parent, child] {
            assert!(matches!(ended.result().await, Err(client::Error::Terminated(why)) if why == "enough"));
        }

        assert_eq!(instance.state().await?.status, Status::Suspended);
        instance.resume("checked").await?;
        assert_eq!(instance.result().await?, 3);
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn a_query_reads_all_pages_of_the_instances_that_match() {
    scenario(program(), async |client| {
        let tomorrow = SystemTime::now() + Duration::from_secs(86_400);
        let ids: Vec<_> = (100..220).map(|number| format!("order-{number}")).collect();
        for id in ids.iter().map(String::as_str).chain(["other"]) {
            client.start(waits, ()).id(id).at(tomorrow).await?;
        }
        client
            .start(waits, ())
            .id("order-now")
            .await?
            .started()
            .await?;
        let mut query = client
            .instances()
            .id_prefix("order-")
            .status(Status::Pending)
            .created(SystemTime::UNIX_EPOCH..=tomorrow);
        let mut found = Vec::new();
        while let Some(state) = query.next().await? {
            found.push(state.id);
        }
        assert_eq!(found, ids);
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn workers_and_waiting_clients_continue_over_tls_after_the_server_was_killed() {
    patiently(async {
        let dir = tempfile::tempdir()?;
        let start = |port: &str| {
            let mut command = crate::binary::dev::longhaul(&[
                "dev",
                "--tls",
                "--dashboard-port=0",
                "--port",
                port,
                "--data",
            ]);
            Dev::ready(command.arg(dir.path()).stderr(std::process::Stdio::piped()))
        };
        let server = start("0");
        let port = server.port().to_string();
        let endpoint = longhaul::Endpoint::new(&format!("https://localhost:{port}"))?;
        assert!(
            Client::connect_to(endpoint.clone()).await.is_err(),
            "the authority is unknown"
        );
        let client = Client::connect_to(
            endpoint.with_authorities(std::fs::read(dir.path().join("tls/ca.pem"))?),
        )
        .await?;
        let _worker = Worker::new(&client, program()).start();
        let instance = client.start(waits, ()).await?;
        let waiting = instance.clone();
        let result = tokio::spawn(async move { waiting.result().await });
        until_waiting(&instance).await?;

        drop(server);
        let _server = start(&port);
        until_waiting(&instance).await?;
        instance.raise(NEXT, 1).await?;
        assert_eq!(result.await??, 3);
        Ok(())
    })
    .await;
}
