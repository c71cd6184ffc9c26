"""Topics in the state machine: their rows and commands. `node/topics/` reads and writes them."""
