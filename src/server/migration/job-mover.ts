/** Migrates jobs that an engine keeps outside its keys, behind `Store.openJobs`. The queues block implements it. */
export interface JobMover {
  /** Rejects with `conflict` if the new store already has one of the queues. */
  assertNew(): Promise<void>
  survey(): Promise<JobSurvey>
  /** Copies the jobs, after the keys. The queues must be idle meanwhile. A second call starts over. */
  copy(): Promise<void>
}

export interface JobSurvey {
  /** The number of jobs that copying the keys does not move. */
  readonly jobs: number
  /** The highest fencing token. The new store's revision must exceed it. */
  readonly lastToken: number
  /** A fingerprint, which changes whenever a job is added, claimed or moved to another state. */
  readonly state: string
}
