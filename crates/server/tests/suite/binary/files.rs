//! Files as people save them give the same results as clean ones.

use std::fs;
use std::io::Write;
use std::process::{Command, Stdio};

use longhaul_auth::NewKey;

use crate::binary::dev::{Dev, longhaul, path_text};

/// Returns a text as editors and shells save it, and as it is copied out of YAML.
fn variants(clean: &str) -> [Vec<u8>; 3] {
    let windows = format!("\u{feff}{}", clean.replace('\n', "\r\n"));
    let utf16 = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let indented: String = clean
        .lines()
        .flat_map(|line| ["    ", line, " \n"])
        .collect();
    [windows.into_bytes(), utf16, indented.into_bytes()]
}

/// Returns the exit code of a command, and all that it prints.
fn run(command: &mut Command, input: &[u8]) -> (Option<i32>, String) {
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().expect("runs");
    child
        .stdin
        .take()
        .expect("piped")
        .write_all(input)
        .expect("written");
    let output = child.wait_with_output().expect("ends");
    let printed = String::from_utf8([output.stdout, output.stderr].concat());
    (output.status.code(), printed.expect("text"))
}

#[test]
fn configuration_certificates_keys_inputs_and_lists_may_be_saved_in_any_way() {
    let certified = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("made");
    let files = [
        (
            "longhaul.toml",
            "[listen]\ntls = { certificate = \"tls.crt\", key = \"tls.key\" }\n\
             [auth]\nanonymous = \"none\"\nadmin_key_file = \"admin.key\"\n"
                .to_owned(),
        ),
        ("tls.crt", certified.cert.pem()),
        ("tls.key", certified.signing_key.serialize_pem()),
        ("admin.key", NewKey::from_random([7; 40]).text + "\n"),
        ("input.json", "\"größe\"\n".to_owned()),
        ("ids.txt", "one\n\nmissing\none\n".to_owned()),
    ];
    for variant in 0..3 {
        let dir = tempfile::tempdir().expect("a directory");
        for (name, clean) in &files {
            fs::write(dir.path().join(name), &variants(clean)[variant]).expect("written");
        }
        let mut dev = longhaul(&[
            "dev",
            "--ephemeral",
            "--port=0",
            "--dashboard-port=0",
            "--config=longhaul.toml",
        ]);
        let dev = Dev::ready(dev.current_dir(&dir).stderr(Stdio::piped()));
        let endpoint = format!("--endpoint=https://localhost:{}", dev.port());
        let succeeds = |words: &[&str], input: &[u8]| {
            let mut command = longhaul(words);
            command.args([&endpoint, "--ca=tls.crt", "--key-file=admin.key"]);
            let (code, printed) = run(command.current_dir(&dir), input);
            assert_eq!(code, Some(0), "variant {variant}: {printed}");
            printed
        };
        succeeds(
            &[
                "instance",
                "start",
                "Order",
                "--id=one",
                "--input=@input.json",
            ],
            b"",
        );
        let instance = succeeds(&["instance", "get", "one"], b"");
        assert!(instance.contains("\"größe\""), "{instance}");
        let plan = succeeds(
            &[
                "batch",
                "create",
                "--op=terminate",
                "--ids-from=ids.txt",
                "--dry-run",
            ],
            b"",
        );
        assert!(
            plan.starts_with("1 instance matches")
                && plan.contains("1 ID was not found:\n  missing\n"),
            "{plan}"
        );
        let ids = fs::read(dir.path().join("ids.txt")).expect("there");
        let job = succeeds(
            &["batch", "create", "--op=terminate", "--ids-from=-", "--yes"],
            &ids,
        );
        assert!(
            job.contains("2 listed instances") && job.contains("not found:\n  missing\n"),
            "{job}"
        );
    }
}

#[test]
fn files_that_cannot_be_read_without_guessing_are_rejected_with_the_cause() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("file");
    let batch = ["batch", "create", "--op=purge", "--yes", "--ids-from"];
    for (words, content, cause) in [
        (
            &batch[..],
            &b"one\ngr\xf6\xdfe\n"[..],
            "line 2 is not text in UTF-8",
        ),
        (&batch, b"\xef\xbb\xbf\r\n", "contains no instance IDs"),
        (&batch, b"a\0b\0", "UTF-16 without a byte order mark"),
        (
            &["hub", "list", "--key-file"],
            b"my key:\nlh_abc\n",
            "has several lines",
        ),
        (
            &["config", "check", "--config"],
            b"# gr\xf6\xdfe",
            "line 1 is not text in UTF-8",
        ),
    ] {
        fs::write(&file, content).expect("written");
        let (code, printed) = run(longhaul(words).arg(&file), b"");
        assert!(
            code != Some(0) && printed.contains(cause) && printed.contains(path_text(&file)),
            "{printed}"
        );
    }
}
