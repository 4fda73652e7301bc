//! Requests and responses over both kinds of links, with a paused clock.

use std::sync::atomic::{AtomicUsize, Ordering};

use futures::{FutureExt, future};
use tokio::{
    sync::{Notify, watch},
    task::yield_now,
    time::{self, Instant},
};

use super::{client::WINDOW_BYTES, *};
use crate::MemoryLinks;

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);

/// Two nodes. The first one sends requests to the second.
struct World {
    asking: RpcEndpoint,
    responding: RpcEndpoint,
    script: Arc<Script>,
    heard: Arc<Heard>,
}

/// Responds as the request says:
///
/// | request | response |
/// |---|---|
/// | `tell n…` | three notices with the text, then the text |
/// | `hold…` | none before [`Script::release`] |
/// | `panic` | none |
/// | `long` | one byte more than fits |
/// | any other | the request |
#[derive(Default)]
struct Script {
    seen: Mutex<Vec<Bytes>>,
    /// Number of requests that are being handled, and their bytes.
    working: watch::Sender<(usize, usize)>,
    released: watch::Sender<bool>,
    callers: Mutex<Vec<RpcCaller>>,
    lost: watch::Sender<Vec<RpcCallerId>>,
}

impl Script {
    fn release(&self) {
        self.released.send_replace(true);
    }

    fn seen(&self) -> Vec<Bytes> {
        self.seen.lock().clone()
    }
}

/// Counts a request while it is being handled.
struct Working(Arc<Script>, usize);

impl Working {
    fn begin(script: &Arc<Script>, bytes: usize) -> Self {
        let begin = |(requests, held): &mut (usize, usize)| {
            *requests += 1;
            *held += bytes;
        };
        script.working.send_modify(begin);
        Self(script.clone(), bytes)
    }
}

impl Drop for Working {
    fn drop(&mut self) {
        self.0.working.send_modify(|(requests, held)| {
            *requests -= 1;
            *held -= self.1;
        });
    }
}

struct Scripted(Arc<Script>);

impl RpcHandler for Scripted {
    fn handle(&self, caller: RpcCaller, request: Bytes) -> BoxFuture<'static, Bytes> {
        let script = self.0.clone();
        script.seen.lock().push(request.clone());
        script.callers.lock().push(caller.clone());
        let working = Working::begin(&script, request.len());
        async move {
            let _working = working;
            if request.starts_with(b"tell") {
                (0..3).for_each(|_| caller.notify(request.clone()));
            }
            if request.starts_with(b"hold") {
                let mut released = script.released.subscribe();
                released.wait_for(|released| *released).await.expect("kept");
            }
            assert_ne!(&*request, b"panic", "as asked for");
            if &*request == b"long" {
                return vec![0; crate::FRAME_BYTES_MAX].into();
            }
            request
        }
        .boxed()
    }

    fn caller_lost(&self, caller: RpcCallerId) {
        assert_eq!(
            *self.0.working.borrow(),
            (0, 0),
            "no request of the caller is being handled"
        );
        self.0.lost.send_modify(|lost| lost.push(caller));
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Event {
    Opened(NodeId),
    Told(NodeId, Bytes),
    Lost(NodeId),
    /// The response to a request of the test.
    Responded(Bytes),
}

#[derive(Default)]
struct Heard {
    events: Mutex<Vec<Event>>,
    more: Notify,
}

impl Heard {
    fn note(&self, event: Event) {
        self.events.lock().push(event);
        self.more.notify_one();
    }

    fn count(&self, what: impl Fn(&Event) -> bool) -> usize {
        self.events
            .lock()
            .iter()
            .filter(|event| what(event))
            .count()
    }

    async fn until(&self, so: impl Fn(&[Event]) -> bool) {
        soon(async {
            while !so(&self.events.lock()) {
                self.more.notified().await;
            }
        })
        .await;
    }
}

impl ConnectionEvents for Heard {
    fn opened(&self, node: NodeId) {
        self.note(Event::Opened(node));
    }

    fn on_notice(&self, node: NodeId, notice: Bytes) {
        self.note(Event::Told(node, notice));
    }

    fn lost(&self, node: NodeId) {
        self.note(Event::Lost(node));
    }
}

/// Never responds.
struct Mute;

impl RpcHandler for Mute {
    fn handle(&self, _: RpcCaller, _: Bytes) -> BoxFuture<'static, Bytes> {
        future::pending().boxed()
    }

    fn caller_lost(&self, _: RpcCallerId) {}
}

async fn soon<T>(awaited: impl Future<Output = T>) -> T {
    let limited = time::timeout(Duration::from_secs(60), awaited);
    limited.await.expect("within a minute")
}

impl World {
    fn new(first: Arc<dyn Links>, second: Arc<dyn Links>, class: Class) -> Self {
        let (script, heard) = (Arc::new(Script::default()), Arc::new(Heard::default()));
        let responding = RpcEndpoint::start(RpcSetup {
            links: second,
            class,
            handler: Arc::new(Scripted(script.clone())),
            events: Arc::new(Heard::default()),
        });
        let asking = RpcEndpoint::start(RpcSetup {
            links: first,
            class,
            handler: Arc::new(Mute),
            events: heard.clone(),
        });
        Self {
            asking,
            responding,
            script,
            heard,
        }
    }

    fn in_memory() -> (Self, MemoryLinks) {
        let hub = MemoryLinks::new();
        (Self::new(hub.of(ONE), hub.of(TWO), Class::Forward), hub)
    }

    async fn open(&self) {
        let links = |events: &[Event]| {
            let opened = events.iter().filter(|it| **it == Event::Opened(TWO));
            let lost = events.iter().filter(|it| **it == Event::Lost(TWO));
            opened.count() > lost.count()
        };
        self.asking.keep(BTreeSet::from([TWO]));
        self.heard.until(links).await;
    }

    async fn call(&self, request: &'static str) -> Result<Bytes, RpcError> {
        soon(self.asking.call(TWO, request.into())).await
    }

    async fn working(&self, requests: usize) {
        let mut working = self.script.working.subscribe();
        soon(working.wait_for(|(now, _)| *now == requests))
            .await
            .expect("kept");
    }

    async fn lost(&self, links: usize) {
        let mut lost = self.script.lost.subscribe();
        soon(lost.wait_for(|lost| lost.len() >= links))
            .await
            .expect("kept");
    }
}

/// Checks the behaviour of an endpoint, which is the same over any links.
async fn keeps_the_contract(world: &World) {
    world.open().await;
    assert!(matches!(world.asking.contacts()[&TWO], Contact::Up(_)));

    // Many requests at once arrive in order, and each gets its own response.
    let requests: Vec<Bytes> = (0..2_000).map(|n| format!("request {n}").into()).collect();
    let responses = requests.iter().map(|it| world.asking.call(TWO, it.clone()));
    let responses = soon(future::try_join_all(responses))
        .await
        .expect("a response");
    assert!(responses == requests, "each request has its own response");
    assert!(world.script.seen() == requests, "in order");

    // A slow request does not delay others.
    let held = world.asking.call(TWO, "hold".into());
    let mut held = Box::pin(held);
    assert!(held.as_mut().now_or_never().is_none());
    assert_eq!(world.call("quick").await, Ok("quick".into()));
    assert!(held.as_mut().now_or_never().is_none());
    world.script.release();
    assert_eq!(soon(held).await, Ok("hold".into()));

    // Notices arrive before the response that was sent after them, and none is lost.
    for _ in 0..10 {
        let response = world.call("tell").await.expect("a response");
        world.heard.note(Event::Responded(response));
    }
    let told = Event::Told(TWO, "tell".into());
    let round = [
        told.clone(),
        told.clone(),
        told,
        Event::Responded("tell".into()),
    ];
    let heard = world.heard.events.lock()[1..].to_vec();
    assert_eq!(heard, vec![round; 10].concat());

    // Messages that cannot be sent fail, and the link stays open.
    let long = Bytes::from(vec![0; crate::FRAME_BYTES_MAX]);
    let rejected = world.asking.call(TWO, long).await;
    assert!(
        matches!(rejected, Err(RpcError::NotSent(_))),
        "{rejected:?}"
    );
    for impossible in ["long", "panic"] {
        let failed = world.call(impossible).await;
        assert!(matches!(failed, Err(RpcError::Unknown(_))), "{failed:?}");
    }
    assert_eq!(world.call("after").await, Ok("after".into()));
    let stranger = world.asking.call(NodeId(3), "to whom?".into()).await;
    assert!(matches!(stranger, Err(RpcError::NotSent(_))));

    // When a link is no longer kept, it ends, and both sides are told.
    assert_eq!(world.heard.count(|it| *it == Event::Lost(TWO)), 0);
    world.asking.keep(BTreeSet::new());
    assert!(world.asking.contacts().is_empty());
    world.lost(1).await;
    world.heard.until(|it| it.contains(&Event::Lost(TWO))).await;
    let closed = world.call("too late").await;
    assert!(matches!(closed, Err(RpcError::NotSent(_))));
    let id = world.script.callers.lock()[0].id;
    assert_eq!(*world.script.lost.borrow(), [id]);
    assert_eq!(id.node, ONE);
}

#[tokio::test(start_paused = true)]
async fn over_memory_it_keeps_the_contract() {
    let (world, _hub) = World::in_memory();
    keeps_the_contract(&world).await;
}

#[tokio::test(start_paused = true)]
async fn over_grpc_it_keeps_the_contract_in_both_classes() {
    for class in [Class::Control, Class::Forward] {
        let (first, second) = crate::grpc::tests::pair();
        let world = World::new(Arc::new(first), Arc::new(second), class);
        keeps_the_contract(&world).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_common_version_is_that_of_the_oldest_node() {
    let (world, hub) = World::in_memory();
    let Versions { oldest, newest } = Versions::OURS;
    let earlier = Versions {
        oldest,
        newest: oldest,
    };
    assert_eq!(world.asking.common_version(), newest, "it is alone");
    hub.let_speak(TWO, earlier);
    hub.cut_off(TWO);
    world.asking.keep(BTreeSet::from([TWO]));
    assert_eq!(world.asking.common_version(), oldest, "it was never met");
    hub.reconnect(TWO);
    world.open().await;
    assert_eq!(world.asking.common_version(), oldest);

    // The node is upgraded, and then goes away again.
    let lost = |times| {
        move |it: &[Event]| it.iter().filter(|it| **it == Event::Lost(TWO)).count() == times
    };
    hub.let_speak(TWO, Versions::OURS);
    hub.cut_off(TWO);
    world.heard.until(lost(1)).await;
    assert_eq!(world.asking.common_version(), oldest);
    hub.reconnect(TWO);
    world.open().await;
    assert_eq!(world.asking.common_version(), newest);
    hub.cut_off(TWO);
    world.heard.until(lost(2)).await;
    assert_eq!(world.asking.common_version(), newest);
}

#[tokio::test(start_paused = true)]
async fn a_request_that_is_dropped_is_cancelled() {
    let (world, _hub) = World::in_memory();
    world.open().await;
    let mut held: Vec<_> = (0..3)
        .map(|n| Box::pin(world.asking.call(TWO, format!("hold {n}").into())))
        .collect();
    for held in &mut held {
        assert!(held.as_mut().now_or_never().is_none());
    }
    world.working(3).await;
    drop(held.remove(1));
    world.working(2).await;
    // A request that is cancelled before it was sent never arrives.
    drop(held.remove(0));
    let mut unsent = Box::pin(world.asking.call(TWO, "never".into()));
    assert!(unsent.as_mut().now_or_never().is_none());
    drop(unsent);
    world.working(1).await;
    assert_eq!(world.call("last").await, Ok("last".into()));
    assert!(!world.script.seen().contains(&"never".into()));
    world.script.release();
    assert_eq!(soon(held.remove(0)).await, Ok("hold 2".into()));
}

#[tokio::test(start_paused = true)]
async fn a_cut_fails_all_requests_and_the_link_is_opened_again() {
    let (world, hub) = World::in_memory();
    let early = world.call("early").await;
    assert!(matches!(early, Err(RpcError::NotSent(_))), "{early:?}");
    world.open().await;
    let mut sent = Box::pin(world.asking.call(TWO, "hold".into()));
    assert!(sent.as_mut().now_or_never().is_none());
    world.working(1).await;
    let mut unsent = Box::pin(world.asking.call(TWO, "unsent".into()));
    assert!(unsent.as_mut().now_or_never().is_none());
    hub.cut_off(TWO);
    // The link's task may have sent the second request or not.
    let (sent, unsent) = soon(future::join(sent, unsent)).await;
    assert!(matches!(sent, Err(RpcError::Unknown(_))), "{sent:?}");
    let seen = world.script.seen().contains(&"unsent".into());
    assert!(
        matches!(unsent, Err(RpcError::NotSent(_))) && !seen
            || matches!(unsent, Err(RpcError::Unknown(_))),
        "{unsent:?}, seen: {seen}"
    );
    world.lost(1).await;
    world.heard.until(|it| it.contains(&Event::Lost(TWO))).await;
    assert!(matches!(world.asking.contacts()[&TWO], Contact::Down(_)));
    let cut = world.call("while it is cut off").await;
    assert!(matches!(cut, Err(RpcError::NotSent(_))));

    let down = Instant::now();
    time::advance(Duration::from_secs(7)).await;
    assert_eq!(world.asking.contacts()[&TWO], Contact::Down(down.elapsed()));
    hub.reconnect(TWO);
    world.open().await;
    assert_eq!(world.call("again").await, Ok("again".into()));
    let callers = world.script.callers.lock();
    let (first, last) = (callers[0].id, callers[callers.len() - 1].id);
    assert_ne!(first, last, "another link");
    assert_eq!(*world.script.lost.borrow(), [first], "the first, once");
    // A notice to a lost caller is dropped.
    callers[0].notify("lost".into());
    let told = world.heard.count(|it| matches!(it, Event::Told(..)));
    assert_eq!(told, 0);
}

#[tokio::test(start_paused = true)]
async fn requests_that_the_link_has_not_taken_fail_as_not_sent() {
    let hub = MemoryLinks::new();
    let mut unread = hub.of(TWO).accept(Class::Forward);
    let heard = Arc::new(Heard::default());
    let asking = RpcEndpoint::start(RpcSetup {
        links: hub.of(ONE),
        class: Class::Forward,
        handler: Arc::new(Mute),
        events: heard.clone(),
    });
    asking.keep(BTreeSet::from([TWO]));
    let link = soon(unread.recv()).await.expect("a link");
    heard.until(|it| it.contains(&Event::Opened(TWO))).await;
    // Each request fills a frame. The link takes only a few frames.
    let body = Bytes::from(vec![0; 1 << 20]);
    let questions = (0..32).map(|_| asking.call(TWO, body.clone()));
    let mut questions = Box::pin(future::join_all(questions));
    for _ in 0..100 {
        assert!(questions.as_mut().now_or_never().is_none());
        yield_now().await;
    }
    drop(link);
    let failed = soon(questions).await;
    let sent = |it: &Result<Bytes, RpcError>| matches!(it, Err(RpcError::Unknown(_)));
    let first_unsent = failed
        .iter()
        .position(|it| !sent(it))
        .expect("most of them");
    assert!(first_unsent > 0, "some were sent");
    for unsent in &failed[first_unsent..] {
        assert!(matches!(unsent, Err(RpcError::NotSent(_))), "{unsent:?}");
    }
}

/// Bytes of a large request.
const BODY: usize = 1 << 20;

#[tokio::test(start_paused = true)]
async fn requests_wait_for_room_in_the_window() {
    let (world, _hub) = World::in_memory();
    world.open().await;
    let mut body = vec![0; BODY];
    body[..4].copy_from_slice(b"hold");
    let body = Bytes::from(body);
    let count = 2 * WINDOW_BYTES / BODY;
    let questions = (0..count).map(|_| world.asking.call(TWO, body.clone()));
    let mut questions = Box::pin(future::join_all(questions));
    let fill = WINDOW_BYTES / BODY - 1;
    let mut working = world.script.working.subscribe();
    let full = working.wait_for(|(requests, _)| *requests >= fill);
    soon(future::select(&mut questions, Box::pin(full))).await;
    for _ in 0..1_000 {
        assert!(questions.as_mut().now_or_never().is_none());
        yield_now().await;
        let (requests, bytes) = *world.script.working.borrow();
        assert!(
            bytes <= WINDOW_BYTES,
            "{requests} requests of {bytes} bytes"
        );
    }
    let most = Arc::new(AtomicUsize::new(0));
    let watching = tokio::spawn({
        let (most, mut working) = (most.clone(), world.script.working.subscribe());
        async move {
            while working.changed().await.is_ok() {
                most.fetch_max(working.borrow_and_update().1, Ordering::Relaxed);
            }
        }
    });
    world.script.release();
    for response in soon(questions).await {
        assert_eq!(response.expect("a response").len(), BODY);
    }
    assert!(most.load(Ordering::Relaxed) <= WINDOW_BYTES);
    assert_eq!(world.script.seen().len(), count);
    watching.abort();
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_does_not_read_its_notices_loses_its_link() {
    let hub = MemoryLinks::new();
    let script = Arc::new(Script::default());
    let _responding = RpcEndpoint::start(RpcSetup {
        links: hub.of(TWO),
        class: Class::Forward,
        handler: Arc::new(Scripted(script.clone())),
        events: Arc::new(Heard::default()),
    });
    let link = hub.of(ONE).open(TWO, Class::Forward).await.expect("a link");
    let request = message::Content::Request(longhaul_proto::peer::v1::Request {
        number: 1,
        body: "hold".into(),
    });
    let mut request = Some(request);
    let frame = message::frame(|| request.take()).expect("a message");
    link.sender.send(frame).await.expect("up");
    let mut working = script.working.subscribe();
    soon(working.wait_for(|(requests, _)| *requests == 1))
        .await
        .expect("kept");
    let caller = script.callers.lock()[0].clone();
    let notice = Bytes::from(vec![0; 1 << 20]);
    for _ in 0..64 {
        caller.notify(notice.clone());
    }
    let mut lost = script.lost.subscribe();
    soon(lost.wait_for(|lost| *lost == [caller.id]))
        .await
        .expect("kept");
}

#[tokio::test(start_paused = true)]
async fn an_invalid_frame_ends_the_link() {
    let (world, hub) = World::in_memory();
    let nonsense: [&'static [u8]; 3] = [
        b"\xff\xff\xff",
        // A message without content.
        b"\x0a\x00",
        // A notice, which only the handling side may send.
        b"\x0a\x03\x2a\x01x",
    ];
    for (n, frame) in nonsense.into_iter().enumerate() {
        let mut link = hub.of(ONE).open(TWO, Class::Forward).await.expect("a link");
        link.sender
            .send(Bytes::from_static(frame))
            .await
            .expect("up");
        assert_eq!(soon(link.receiver.next()).await, Ok(None));
        world.lost(n + 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_later_link_of_a_node_replaces_the_earlier_one() {
    let (world, hub) = World::in_memory();
    let mut first = hub.of(ONE).open(TWO, Class::Forward).await.expect("a link");
    let _second = hub.of(ONE).open(TWO, Class::Forward).await.expect("a link");
    assert_eq!(soon(first.receiver.next()).await, Ok(None));
    world.lost(1).await;
}

#[tokio::test(start_paused = true)]
async fn with_the_last_handle_links_and_jobs_end() {
    let metrics = tokio::runtime::Handle::current().metrics();
    let before = metrics.num_alive_tasks();
    let (world, _hub) = World::in_memory();
    world.open().await;
    let clone = world.asking.clone();
    let held = tokio::spawn(async move { clone.call(TWO, "hold".into()).await });
    world.working(1).await;
    let World {
        asking,
        responding,
        script,
        ..
    } = world;
    drop(responding);
    let failed = soon(held).await.expect("no panic");
    assert!(matches!(failed, Err(RpcError::Unknown(_))), "{failed:?}");
    let mut lost = script.lost.subscribe();
    soon(lost.wait_for(|lost| lost.len() == 1))
        .await
        .expect("kept");
    drop(asking);
    soon(async {
        while metrics.num_alive_tasks() > before {
            yield_now().await;
        }
    })
    .await;
}

fn endpoint(hub: &MemoryLinks, node: NodeId, heard: &Arc<Heard>) -> RpcEndpoint {
    RpcEndpoint::start(RpcSetup {
        links: hub.of(node),
        class: Class::Forward,
        handler: Arc::new(Scripted(Arc::default())),
        events: heard.clone(),
    })
}

async fn messages_in_next_frame(link: &mut crate::Link) -> usize {
    let frame = soon(link.receiver.next()).await.expect("open");
    message::messages(frame.expect("a frame"))
        .expect("valid")
        .len()
}

#[tokio::test(start_paused = true)]
async fn responses_that_are_ready_together_share_a_frame() {
    let hub = MemoryLinks::new();
    let _responding = endpoint(&hub, TWO, &Arc::default());
    let mut link = soon(hub.of(ONE).open(TWO, Class::Forward))
        .await
        .expect("a link");
    let mut requests = (1..=40).map(|number| {
        message::Content::Request(longhaul_proto::peer::v1::Request {
            number,
            body: Bytes::new(),
        })
    });
    let frame = message::frame(|| requests.next()).expect("not empty");
    link.sender
        .room()
        .await
        .expect("open")
        .send(frame)
        .expect("sent");
    assert_eq!(messages_in_next_frame(&mut link).await, 40);
}

/// Only the runtime with threads runs a woken task before those that were ready earlier.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn requests_of_ready_tasks_share_the_frames_of_a_busy_link() {
    let (hub, heard) = (MemoryLinks::new(), Arc::new(Heard::default()));
    let mut links = hub.of(TWO).accept(Class::Forward);
    let asking = Arc::new(endpoint(&hub, ONE, &heard));
    asking.keep(BTreeSet::from([TWO]));
    heard.until(|it| it.contains(&Event::Opened(TWO))).await;
    let frames = tokio::spawn(async move {
        let mut link = soon(links.recv()).await.expect("a link");
        for asking in std::iter::repeat_n(asking, 40) {
            tokio::spawn(async move { asking.call(TWO, Bytes::new()).await });
        }
        let mut sizes = Vec::new();
        while sizes.iter().sum::<usize>() < 40 {
            sizes.push(messages_in_next_frame(&mut link).await);
        }
        sizes
    });
    let sizes = frames.await.expect("received");
    assert!(sizes.len() <= 8, "{sizes:?}");
}
