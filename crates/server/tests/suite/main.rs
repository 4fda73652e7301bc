//! The integration tests of the server. They are one program, because each program links the whole server.

mod backend_service;
mod binary;
mod node;
