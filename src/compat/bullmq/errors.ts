/** Throw it to have a job fail at once, whatever attempts are left. */
export class UnrecoverableError extends Error {
  override readonly name = 'UnrecoverableError'

  constructor(message = 'bullmq:unrecoverable') {
    super(message)
  }
}

/** Throw it after `job.moveToDelayed(...)`. */
export class DelayedError extends Error {
  override readonly name = 'DelayedError'

  constructor(message = 'bullmq:movedToDelayed') {
    super(message)
  }
}
