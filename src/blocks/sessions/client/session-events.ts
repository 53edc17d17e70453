/** A message of the worker: any JSON. */
export class SessionMessageEvent extends Event {
  readonly data: unknown

  constructor(data: unknown) {
    super('message')
    this.data = data
  }
}

/** There is or is no connection at the moment. Nothing is lost by that. */
export class SessionConnectionEvent extends Event {
  readonly isConnected: boolean

  constructor(isConnected: boolean) {
    super('connection')
    this.isConnected = isConnected
  }
}

/** The worker has died with the session, or the client was away for too long: another one has begun. */
export class SessionRestartEvent extends Event {
  /** What was sent, and may never have arrived, or may have: it is not sent again. */
  readonly unreceived: readonly unknown[]

  constructor(unreceived: readonly unknown[]) {
    super('restart')
    this.unreceived = unreceived
  }
}

/** The session has ended. */
export class SessionCloseEvent extends Event {
  readonly code: number
  readonly reason: string
  readonly wasClean: boolean

  constructor(code: number, reason: string) {
    super('close')
    this.code = code
    this.reason = reason
    this.wasClean = code === 1000
  }
}
