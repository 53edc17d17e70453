import type { SeenPushes } from './seen-pushes.ts'

/** The requests that count. Signing in and out does not. */
export const interactions = [
  'timeline',
  'read',
  'profile',
  'tag',
  'search',
  'trends',
  'notifications',
  'digest',
  'picture',
  'clap',
  'post',
  'upload',
  'follow',
  'unfollow',
  'tip',
  'report',
] as const
export type Interaction = (typeof interactions)[number]

export type LoadOperation = Interaction | 'register' | 'attach' | 'detach' | 'posts'

/** On a link that it shares; by HTTP, with a WebSocket of its own for pushes; or by HTTP alone. */
export type Way = 'link' | 'socket' | 'plain'

/** An agent while it is online. */
export class LoadAgent {
  readonly index: number
  readonly handle: string
  readonly token: string
  readonly way: Way
  /** As Agora said last. Unknown before that, and after a change that failed. */
  following: readonly string[] | undefined
  isChangingFollows = false
  /** The passage of its next post. They go in turn, so a text tells its posts apart. */
  passage: number
  /** Requests that are not done. */
  open = 0
  hasLeft = false
  /** The connection that it is attached to. */
  attachedTo: { readonly heardAtMs: number; readonly seen: SeenPushes } | undefined
  /** While it is disconnected: the wall time from which it lacks pushes. */
  missedSinceMs: number | undefined
  /** Requests that wait while it attaches. */
  parked: LoadRequest[] | undefined
  /** The worker that its own WebSocket is on. */
  session: string | undefined

  constructor(index: number, handle: string, token: string, way: Way, passage = 0) {
    this.index = index
    this.handle = handle
    this.token = token
    this.way = way
    this.passage = passage
  }
}

export type Input = Readonly<Record<string, string | number>>

/** Why a request was not answered well. */
export interface Failure {
  /** Agora's code, or what the connection said (`ECONNRESET`). */
  readonly code: string
  readonly mayRetry: boolean
}

/** Called once, with the reply or the failure. */
export type Settle = (request: LoadRequest, result: unknown, failure?: Failure) => void

/** One request, over all its attempts. */
export class LoadRequest {
  readonly agent: LoadAgent
  readonly op: LoadOperation
  readonly input: Input
  /** Of an `attach`: the posts that the agent got on its last connection. */
  seen: readonly string[] | undefined
  /** By `performance.now()`. */
  readonly dueMs: number
  readonly settle: Settle
  /** The same at each attempt of a write. */
  key: string | undefined
  picture: Blob | undefined
  retries = 0
  retryAtMs = 0
  isDone = false
  /** Of the last attempt. */
  failure: Failure | undefined
  /** Of the last attempt over HTTP. */
  gateway: number | undefined
  status = 0

  constructor(agent: LoadAgent, op: LoadOperation, input: Input, dueMs: number, settle: Settle) {
    this.agent = agent
    this.op = op
    this.input = input
    this.dueMs = dueMs
    this.settle = settle
  }

  get isOnLink(): boolean {
    return (
      this.agent.way === 'link' && this.op !== 'upload' && this.op !== 'picture' && this.op !== 'register'
    )
  }
}

/** Where a transport hands in what became of an attempt. */
export interface Outcomes {
  succeeded(request: LoadRequest, result: unknown): void
  failed(request: LoadRequest, failure: Failure): void
}

/** Agora's error, as it is sent. */
export interface ErrorJson {
  readonly code?: string
  readonly retryable?: boolean
  readonly outcome?: string
}

/** Writes have keys, so one whose outcome is unknown may be sent again too. */
export function failureOf({ code = 'unknown', retryable, outcome }: ErrorJson): Failure {
  return { code, mayRetry: retryable === true || outcome === 'unknown' }
}

export function codeOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  const status = /^Unexpected server response: (\d{3})$/.exec(error.message)?.[1]
  if (status !== undefined) return status
  if (error.message.includes('timed out')) return 'timeout'
  return 'code' in error && typeof error.code === 'string' ? error.code : error.name
}
