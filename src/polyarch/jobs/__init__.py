"""What systems are for: each file has a job's port, its workload and its correctness model."""
