//! What several pages are made of.

pub(crate) mod activity;
pub(crate) mod archive;
pub(crate) mod event_row;
pub(crate) mod form;
pub(crate) mod history;
pub(crate) mod json;
pub(crate) mod layout;
pub(crate) mod notice;
pub(crate) mod problems;
pub(crate) mod quote;
pub(crate) mod shell_command;
pub(crate) mod table;
pub(crate) mod time;
