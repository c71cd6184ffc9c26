"""The protocol of Apache Kafka over topics, which its clients share with those of the API."""
