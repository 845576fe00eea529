"""The parts of compare.py, which measures Weir and Apache Kafka in pairs."""
