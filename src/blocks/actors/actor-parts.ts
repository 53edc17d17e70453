import type { OpenHome } from '../../core/block/operation.ts'
import type { LeaseParts } from '../../core/block/store-parts.ts'
import { beginOperation, type Operation } from '../../core/contracts/tracing.ts'
import type { TopicService } from '../topics/topic-service.ts'
import type { ActorKind } from './actor-kind.ts'

/** What callers and hosts of one kind are made of. */
export interface ActorParts extends LeaseParts {
  readonly openHome?: OpenHome | undefined
  readonly program: string
  readonly kind: ActorKind
  readonly topics?: (() => TopicService) | undefined
  /** The host has returned during a shutdown. It serves calls, but starts no tells or timers. */
  readonly isStandIn?: boolean
}

/** A call or a tell on its way through a host. It gets exactly one of the four answers. */
export interface Request {
  /** A caller in this process still waits, and gets what the method throws with its stack. */
  readonly isAwaitedHere?: boolean
  /** Its answer can be lost on the way. */
  readonly isRemote?: boolean
  /** Names the calling process. A tell has none. */
  readonly caller?: string | undefined
  readonly id: string
  readonly method: string
  readonly input: unknown
  /** The user's key. */
  readonly key: string | undefined
  /** The caller's own `keepKeysFor`, which its host may not have. */
  readonly keepMs?: number | undefined
  /** An earlier attempt may have had its effect. */
  readonly isRepeat: boolean
  /** Monotonic. The method does not start after it. */
  readonly deadlineMs: number
  /** For a tell: its key in the store, which is deleted with the method's changes. */
  readonly mailKey?: string
  /** For a tell or timer: the request that records this failure, and runs next. Without one, it is retried. */
  readonly afterFailure?: ((error: unknown) => Request | undefined) | undefined
  /** For a tell with a key: the request that only consumes it, because a call has done its work. */
  readonly asRepeat?: (() => Request) | undefined
  /** For a timer: called when it has to wait for another method of its actor, or for a slow `wake`. */
  readonly waits?: (() => void) | undefined
  /** For a tell: how many tells in a row have carried its trace. */
  readonly hops?: number | undefined
  /** Its span, if the caller is traced. */
  readonly operation?: Operation | undefined
  /** Tells a local call that it has joined or left the scheduler's queue. */
  waitIn?(scheduler: { readonly isPaused: boolean } | undefined): void
  /** Names the call among all calls of all processes. */
  serial(): string
  /** Starts the method, in the caller's trace if there is one. */
  around(work: () => unknown): unknown
  /** `json` is the result as JSON, if the host has made that already. */
  succeed(result: unknown, json: string | undefined): void
  /** The method threw. */
  fail(error: unknown): void
  /** The method did not run, or its changes were not stored. */
  refuse(error: unknown): void
  /** The actor is not here any more, or not yet. */
  again(mayBeStored: boolean): void
}

export const actorLimits = {
  /** A repeat must arrive while the receipt of the first attempt exists. */
  maxTimeoutMs: 60_000,
  /** A host hangs up on a caller that was silent for so long, so no request is older than this. */
  maxSilenceMs: 10_000,
  receiptMs: 75_000,
  /** How long an actor waits for a cancelled method that ignores its signal. */
  unwindMs: 5_000,
  /** Unanswered calls of one caller, and of one host. */
  callsMax: 100_000,
  /** Calls that wait for one actor. */
  maxMailbox: 10_000,
  /** The keys that one call writes. */
  keysMax: 20_000,
  maxUnstoredBytes: 64 * 1024 * 1024,
} as const

/** Methods that every actor has. Users' names cannot contain control characters. */
export const builtIn = {
  cancel: '\bcancel',
  destroy: '\bdestroy',
  ended: '\bended',
  fireTimer: '\btimer',
  recordFailure: '\brecordFailure',
  probe: '\bprobe',
  redo: '\bredo',
  skipTime: '\bskipTime',
} as const

/** A method's name for messages. */
export function shownMethod(method: string): string {
  return method.replace('\b', '')
}

/** Like `traceOperation`, but the work's promise keeps a single handler, so that `CallGraph` can see who awaits it. */
export function traceInChain(span: Parameters<typeof beginOperation>[0], work: () => unknown): unknown {
  const operation = beginOperation(span)
  if (operation === undefined) return work()
  let chained: Promise<unknown> | undefined
  const succeeded = (value: unknown): unknown => {
    operation.end('succeeded')
    return value
  }
  const failed = (error: unknown): never => {
    operation.end('failed', error)
    // As there, the span counts as a handler of the rejection.
    chained?.catch(() => {})
    throw error
  }
  try {
    const result = operation.run(work)
    if (result instanceof Promise) chained = result.then(succeeded, failed)
    return chained ?? succeeded(result)
  } catch (error) {
    return failed(error)
  }
}

/** Begins the generated key of a call that may outlast its receipt. */
export const longCallMark = `\b${'0'.repeat(32)}.`
