mod adopt;
mod fleet;
mod hosts;
mod tokens;
