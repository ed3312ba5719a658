mod generations;
mod lifecycle;
