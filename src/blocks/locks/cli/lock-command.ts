import { type ChildProcess, spawn } from 'node:child_process'
import { constants } from 'node:os'
import type { Command } from 'commander'
import { AlthingError, invalidArgument, isAlthingError } from '../../../core/contracts/errors.ts'
import { openedStores } from '../../../core/block/opened-store.ts'
import type { Timers } from '../../../core/contracts/world.ts'
import type { Lock, MultiLock } from '../lock-types.ts'
import type { Althing } from '../../althing.ts'
import { ownGroup, signalGroup } from '../../../world/child-group.ts'
import { spawnReason } from '../../../world/spawn-reason.ts'
import { durationMs, wholeNumber } from '../../../cli/arguments.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'
import { withSlowProgress } from '../../../cli/progress.ts'
import { reportFailure } from '../../../cli/report.ts'
import { textLines } from '../../../core/base/text-lines.ts'
import { withStore } from '../../command-store.ts'

const takes = {
  '<name>': '',
  '<command...>': 'the command to run, after --',
  '--ttl <duration>': ['if this process dies, the lock is free after this time', '30s'],
  '--wait <duration>': ['wait for the lock for at most this time', '1h'],
  '--read': 'share the lock with other readers',
  '--also <name...>': 'also acquire these locks; either all are acquired or none',
  '--limit <number>': 'use a semaphore called NAME, with this many permits',
  '--permits <number>': 'take this many permits of the semaphore (default: 1)',
  '--grace <duration>': ['if the lock is lost: time between SIGTERM and SIGKILL', '2s'],
} as const

type LockOptions = Typed<typeof takes>

/** One lock, several locks, or permits of a semaphore. */
type Held = Lock | MultiLock | Awaited<ReturnType<Althing['semaphores']['acquire']>>

/** The exit codes of `althing lock` itself. They match those of timeout(1) and env(1) where the meaning is the same. */
export const lockExitCodes = {
  lost: 123,
  notObtained: 124,
  failed: 125,
  cannotRun: 126,
  notFound: 127,
} as const

const help = `
The command gets its fencing token in ALTHING_LOCK_TOKEN, and the name in ALTHING_LOCK_NAME. It runs in its own process group. If the
lock is lost, the group gets SIGTERM, and SIGKILL after --grace.

Exit code: that of the command (128 + number if a signal ended it); 123 the lock was lost, so the command was stopped; 124 the lock was not
free within --wait; 125 the store cannot be reached, or refused; 126 the command cannot run; 127 the command does not exist.`

/** `althing lock NAME -- COMMAND ARGS...` */
export function registerLockCommand(program: Command): void {
  addCommand(program, 'lock', {
    about: 'run a command while holding a lock',
    more: help,
    takes,
    run: async (options) => {
      process.exitCode = await lock(options)
    },
  })
}

async function lock(options: LockOptions): Promise<number> {
  const { name, rest: command } = options
  const graceMs = durationMs('--grace', options.grace)
  const request = requestOf(options)
  const signals = new SignalRelay()
  try {
    return await withStore(options, async (althing) => {
      // The command survives a SIGKILL of this process, so that death must not free the lock.
      const holders = openedStores.get(althing.raw)?.parts.keeper?.holders
      if (holders !== undefined) holders.endsWithProcess = false
      const held = await acquire(althing, name, request, signals.first)
      return runUnder(althing, name, held, command, graceMs, signals)
    })
  } catch (error) {
    if (signals.received !== undefined) return signalExitCode(signals.received)
    const code = reportFailure(error, options.json === true)
    if (isAlthingError(error, 'timeout') && error.details?.['waitTimeoutMs'] !== undefined)
      return lockExitCodes.notObtained
    return code === 2 ? code : lockExitCodes.failed
  } finally {
    signals.close()
  }
}

interface LockRequest {
  readonly turn: { readonly ttl: number; readonly waitTimeout: number; readonly note: string }
  readonly mode: 'read' | 'write'
  readonly also: readonly string[]
  readonly semaphore?: { readonly permits: number; readonly limit?: number }
  readonly isShown: boolean
}

/** Checks the flags before the store is opened. Throws `invalid-argument`. */
function requestOf(options: LockOptions): LockRequest {
  const { rest: command, also = [], limit, permits, read = false } = options
  const isSemaphore = limit !== undefined || permits !== undefined
  const kinds = [isSemaphore, also.length > 0, read].filter(Boolean)
  if (kinds.length > 1)
    throw invalidArgument(
      'options',
      'a mix of lock kinds',
      'only one of --read, --also, and --limit with --permits',
    )
  const semaphore = {
    permits: wholeNumber('--permits', permits ?? '1'),
    limit: wholeNumber('--limit', limit),
  }
  return {
    turn: {
      ttl: durationMs('--ttl', options.ttl),
      waitTimeout: durationMs('--wait', options.wait, 0),
      // The cut must not leave half of a surrogate pair.
      note: command
        .join(' ')
        .slice(0, 256)
        .replace(/\p{Surrogate}$/u, ''),
    },
    mode: read ? 'read' : 'write',
    also,
    ...(isSemaphore ? { semaphore } : {}),
    isShown: options.json !== true,
  }
}

function acquire(althing: Althing, name: string, request: LockRequest, signal: AbortSignal): Promise<Held> {
  const { also, mode, semaphore, isShown } = request
  const turn = { ...request.turn, signal }
  return withSlowProgress<Held>(althing.world.timers, `Waiting for lock ${name}`, isShown, () => {
    if (semaphore !== undefined) return althing.semaphores.acquire(name, { ...turn, ...semaphore })
    if (also.length > 0) return althing.locks.acquireAll([name, ...also], turn)
    return althing.locks.acquire(name, { ...turn, mode })
  })
}

async function runUnder(
  althing: Althing,
  name: string,
  lock: Held,
  command: readonly string[],
  graceMs: number,
  signals: SignalRelay,
): Promise<number> {
  const { timers } = althing.world
  try {
    const child = new LockedChild(name, lock, command)
    signals.relayTo((signal) => child.signal(signal))
    const onLost = (): void => child.end(timers, graceMs)
    lock.lost.addEventListener('abort', onLost, { once: true })
    if (lock.lost.aborted) onLost()
    const code = await child.exited
    if (!lock.lost.aborted) return code
    process.stderr.write(textLines([`althing: ${(lock.lost.reason as Error).message} [lost]`]))
    return lockExitCodes.lost
  } finally {
    await lock.release().catch((error: unknown) => {
      process.stderr.write(
        textLines([
          `althing: the lock could not be released, and will expire after its TTL: ${(error as Error).message}`,
        ]),
      )
    })
  }
}

/** Runs the user's command in its own process group, so that a signal also reaches the processes that it starts. */
class LockedChild {
  /** The exit code to pass on. */
  readonly exited: Promise<number>
  readonly #child: ChildProcess
  #hasExited = false

  constructor(name: string, lock: Held, command: readonly string[]) {
    const [file = '', ...args] = command
    this.#child = spawn(file, args, {
      stdio: 'inherit',
      ...ownGroup,
      env: { ...process.env, ALTHING_LOCK_TOKEN: String(lock.token), ALTHING_LOCK_NAME: name },
    })
    this.exited = new Promise((resolve) => {
      this.#child.once('error', (error: NodeJS.ErrnoException) => {
        process.stderr.write(textLines([`althing: cannot run ${file}: ${spawnReason(file, error)}`]))
        resolve(error.code === 'ENOENT' ? lockExitCodes.notFound : lockExitCodes.cannotRun)
      })
      this.#child.once('exit', (code, signal) => {
        this.#hasExited = true
        resolve(signal === null ? (code ?? 0) : signalExitCode(signal))
      })
    })
  }

  signal(signal: NodeJS.Signals): void {
    signalGroup(this.#child, signal)
  }

  /** Sends SIGTERM, and SIGKILL after `graceMs`. SIGCONT lets a stopped group handle the first. */
  end(timers: Timers, graceMs: number): void {
    this.signal('SIGTERM')
    this.signal('SIGCONT')
    const timer = timers.after(graceMs, () => this.signal('SIGKILL'))
    void this.exited.then(() => {
      timer.cancel()
      // Processes that outlive the command must not continue without the lock.
      if (this.#hasExited) this.signal('SIGKILL')
    })
  }
}

/** Catches the signals that would end this process. They end the wait for the lock, and later go to the command. */
class SignalRelay {
  readonly #abort = new AbortController()
  readonly #signals: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGHUP']
  #relay: ((signal: NodeJS.Signals) => void) | undefined
  #received: NodeJS.Signals | undefined

  constructor() {
    for (const signal of this.#signals) process.on(signal, this.#on)
  }

  /** Fires with the first signal. */
  get first(): AbortSignal {
    return this.#abort.signal
  }

  get received(): NodeJS.Signals | undefined {
    return this.#received
  }

  relayTo(relay: (signal: NodeJS.Signals) => void): void {
    this.#relay = relay
    if (this.#received !== undefined) relay(this.#received)
  }

  close(): void {
    for (const signal of this.#signals) process.off(signal, this.#on)
  }

  readonly #on = (signal: NodeJS.Signals): void => {
    this.#received ??= signal
    this.#abort.abort(new AlthingError('aborted', `stopped by ${signal}`, { outcome: 'none' }))
    this.#relay?.(signal)
  }
}

function signalExitCode(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal]
}
