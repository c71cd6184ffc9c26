"""The rows and commands of topics, as a pure state machine."""
