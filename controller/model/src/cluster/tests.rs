mod region;
mod replicas;
mod upgrade;
