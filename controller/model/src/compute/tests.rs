mod cd;
mod hardware;
mod identity;
mod instance;
mod lifecycle;
mod power;
mod reports;
mod rescue;
