/** Fired for each JSON message from the server, and as `failure` for one of the client's that failed. */
export class SessionMessageEvent extends Event {
  readonly data: unknown

  constructor(data: unknown, type: 'message' | 'failure' = 'message') {
    super(type)
    this.data = data
  }
}

/** Fired when the underlying connection drops or returns. The session continues without losing messages. */
export class SessionConnectionEvent extends Event {
  readonly isConnected: boolean

  constructor(isConnected: boolean) {
    super('connection')
    this.isConnected = isConnected
  }
}

/** Fired when a new session replaces a lost one, because its worker crashed or the client was away too long. */
export class SessionRestartEvent extends Event {
  /** Sent messages that were never acknowledged. They may or may not have arrived, and are not resent. */
  readonly unreceived: readonly unknown[]

  constructor(unreceived: readonly unknown[]) {
    super('restart')
    this.unreceived = unreceived
  }
}

/** Fired once, when the session has ended. */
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
