/** Moves the data behind `Store.openJobs`, where an engine keeps it outside the keys. The block of queues declares one. */
export interface JobMover {
  /** Rejects with `conflict` when the new store has one of the queues. */
  assertNew(): Promise<void>
  survey(): Promise<JobSurvey>
  /** After the keys. Nobody may use the queues meanwhile. A repeat starts from nothing. */
  copy(): Promise<void>
}

export interface JobSurvey {
  /** Jobs that a copy of the keys does not move. */
  readonly jobs: number
  /** The new store's revision must pass this. */
  readonly lastToken: number
  /** Differs between two surveys when a job was added, claimed or moved to another state between them. */
  readonly state: string
}
