//! `up` in a container, where it sets up the running manager. The container engine does the job of
//! the service manager.

use std::time::Duration;

use super::request::Request;
use super::{describe_page, fleet, next_steps, page_address, print, receiver, share_page};
use crate::base::error::Error;
use crate::manager::command::args;
use crate::manager::command::control_client::{self, TOKEN_FILE};
use crate::manager::command::editor::FleetEditor;
use crate::manager::fleet_file;
use crate::net::service_plan::create_token;
use crate::sys::cli::{Args, EarlyExit};
use crate::sys::service::wait_until;
use crate::sys::{container, environment};

/// How long to wait for the manager of a container that has only just started.
const START_WAIT: Duration = Duration::from_secs(15);

pub(super) fn command(args: &Args, request: Request) -> Result<String, EarlyExit> {
    let data = args::data_dir(args)?;
    let ask = |words: &[&str]| control_client::send_request_or_fail(&data, words);
    wait_until(START_WAIT, &|| ask(&[TOKEN_FILE]).is_ok());
    let has_token = !ask(&[TOKEN_FILE])?.is_empty();
    container::remember_host()?;

    let editor = FleetEditor::open(args)?;
    let is_new = fleet_file::read(&editor.path)?.targets.is_empty();
    let request = request.or_ask(is_new)?;
    // Otherwise, the links in all alerts would lead nowhere.
    if request.is_shared && container::host().is_none() {
        let message = "--share needs the host's address in your network: repeat this command with \
                       -e TCPMON_HOST=ADDRESS after exec";
        return Err(Error::new(message).into());
    }

    let mut added = None;
    if request.has_targets() {
        added = editor.edit(|it| fleet::set_up(it, &request, &editor.placements(it), None))?.output;
    }
    if request.is_shared && !has_token {
        create_token(&data)?;
    }
    let http = page_address(&ask)?;

    fleet::print_summary(&editor, added.as_ref())?;
    match http {
        Some(address) if request.is_shared => {
            print(&describe_page(address, Some(ask(&[TOKEN_FILE])?.as_ref()))?);
            print(&share_page(&editor, address)?);
        }
        Some(address) => print(&describe_page(address, None)?),
        None => {}
    }
    if let Some(webhook) = &request.webhook {
        print(&receiver::add_and_test(&editor, webhook, &environment::variable)?);
    }
    Ok(next_steps(&editor, http)?)
}
