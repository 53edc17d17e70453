// Replaces the global clocks, timers, randomness and `fetch` while a simulation runs. Each replacement checks its
// caller: a simulated process, whose state is its `life`, gets the simulated behaviour, and all others the real one.
import nodeCrypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers'
import timerPromises from 'node:timers/promises'
import { format } from 'node:util'
import { processStorageKey } from '../../../core/base/async-context.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { simulatedPlaceKey } from '../../../world/simulated-place.ts'
import { refuseEscapes } from './escapes.ts'
import { type Life, lives, really } from './life.ts'
import { Replacements, type Simulated } from './replacements.ts'
import { type TimerKind, timeoutSignal, timerPromise, timerTurns, VirtualTimer } from './virtual-timers.ts'

let runningSimulations = 0
const replacements = new Replacements()
const replace = replacements.replace.bind(replacements)

/** Runs `work` with the globals replaced. Simulations may overlap: the last to end puts the real ones back. */
export async function withSimulatedGlobals<Result>(work: () => Promise<Result>): Promise<Result> {
  if ('clock' in setImmediate || 'clock' in setTimeout)
    throw refusal('invalid-argument', 'simulate has its own clock: turn off fake timers before calling it')
  try {
    if (runningSimulations++ === 0) install()
    return await work()
  } finally {
    if (--runningSimulations === 0) restore()
  }
}

function install(): void {
  // Node.js loads its fetch classes on first use. That must not happen inside a simulated process.
  void new Response('')
  replaceClocks()
  replaceTimers()
  replaceRandomness()
  replaceProcessGlobals()
  replacements.put(globalThis, simulatedPlaceKey, () => lives.getStore())
  replacements.put(globalThis, processStorageKey, lives)
  refuseEscapes(replacements)
  syncBuiltinESMExports()
}

function restore(): void {
  replacements.restore()
  syncBuiltinESMExports()
  lives.disable()
}

function replaceClocks(): void {
  const wallMs = (): number | undefined => lives.getStore()?.world.clock.wallMs()
  const nanoseconds = (life: Life): bigint =>
    BigInt(Math.round(life.world.clock.monotonicMs() * 1e3)) * 1_000n
  const sinceStartMs = (life: Life): number => life.world.clock.monotonicMs() - life.startedMs
  replace(Date, 'now', wallMs)
  const date = new Proxy(Date, {
    apply: (real) => new real(wallMs() ?? real.now()).toString(),
    construct: (real, args, target) =>
      Reflect.construct(real, args.length > 0 ? args : [wallMs() ?? real.now()], target) as object,
  })
  replacements.put(globalThis, 'Date', date)
  replace(performance, 'now', ({ life }) => sinceStartMs(life))
  replace(process, 'uptime', ({ life }) => sinceStartMs(life) / 1_000)
  replace(process.hrtime, 'bigint', ({ life }) => nanoseconds(life))
  replace(process, 'hrtime', ({ life }, [seconds, rest]: [number, number] = [0, 0]) => {
    const since = nanoseconds(life) - BigInt(seconds) * 1_000_000_000n - BigInt(rest)
    return [Number(since / 1_000_000_000n), Number(since % 1_000_000_000n)]
  })
}

function replaceTimers(): void {
  const set =
    (kind: TimerKind): Simulated =>
    ({ life, real }, callback: unknown, ...args: unknown[]) => {
      // The real one throws the right error.
      if (typeof callback !== 'function') return real(callback)
      const delay = kind === 'immediate' ? 0 : args.shift()
      return new VirtualTimer(life, kind, delay, function (this: unknown) {
        callback.apply(this, args)
      })
    }
  const clear: Simulated = ({ life, real }, timer: unknown) => {
    if (timer instanceof VirtualTimer) timer.close()
    else if (typeof timer === 'object') real(timer)
    else life.timers.get(Number(timer))?.close()
  }
  for (const owner of [globalThis, timers]) {
    replace(owner, 'setTimeout', set('timeout'))
    replace(owner, 'setInterval', set('interval'))
    replace(owner, 'setImmediate', set('immediate'))
    for (const key of ['clearTimeout', 'clearInterval', 'clearImmediate']) replace(owner, key, clear)
  }
  replace(timerPromises, 'setTimeout', ({ life }, delay, value, options) =>
    timerPromise(life, 'timeout', delay, value, options),
  )
  replace(timerPromises, 'setImmediate', ({ life }, value, options) =>
    timerPromise(life, 'immediate', 0, value, options),
  )
  replace(timerPromises, 'setInterval', ({ life }, delay, value, options) =>
    timerTurns(life, delay, value, options),
  )
  replace(timerPromises.scheduler, 'wait', ({ life }, delay, options) =>
    timerPromise(life, 'timeout', delay, undefined, options),
  )
  replace(timerPromises.scheduler, 'yield', ({ life }) => timerPromise(life, 'immediate', 0))
  replace(AbortSignal, 'timeout', ({ life }, delayMs: number) => timeoutSignal(life, delayMs))
}

function replaceRandomness(): void {
  const uuid: Simulated = ({ life }) => {
    const hex = Buffer.from(life.random.bytes(16)).toString('hex')
    const variant = '89ab'.charAt(life.random.integer(0, 3))
    return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-${variant}${hex.slice(17, 20)}-${hex.slice(20)}`
  }
  /** Returns the value, or gives it to a callback among the arguments. */
  const answer = ({ world }: Life, args: unknown[], value: unknown): unknown => {
    const callback = args.at(-1)
    return typeof callback === 'function' ? world.timers.immediate(() => callback(null, value)) : value
  }
  replace(Math, 'random', ({ life }) => life.random.float())
  replace(crypto, 'randomUUID', uuid)
  replace(nodeCrypto, 'randomUUID', uuid)
  replace(crypto, 'getRandomValues', ({ life, real }, view: ArrayBufferView) => {
    real(view)
    new Uint8Array(view.buffer, view.byteOffset, view.byteLength).set(life.random.bytes(view.byteLength))
    return view
  })
  replace(nodeCrypto, 'randomBytes', ({ life }, size: number, ...rest: unknown[]) =>
    answer(life, rest, Buffer.from(life.random.bytes(size))),
  )
  replace(nodeCrypto, 'randomInt', ({ life }, first: number, ...rest: unknown[]) => {
    const [min, end] = typeof rest[0] === 'number' ? [first, rest[0]] : [0, first]
    return answer(life, rest, life.random.integer(min, end - 1))
  })
  // These compute in other threads, and take real time.
  const threaded = ['digest', 'sign', 'verify', 'encrypt', 'decrypt', 'deriveBits', 'importKey', 'exportKey']
  for (const key of threaded)
    replace(crypto.subtle, key, ({ life, real }, ...args: unknown[]) =>
      really(life, async () => real(...args)),
    )
}

function replaceProcessGlobals(): void {
  replace(globalThis, 'fetch', ({ life }, input: string, init: RequestInit) => life.fetch(input, init))
  for (const key of ['log', 'info', 'warn', 'error', 'debug'])
    replace(console, key, ({ life }, ...args: unknown[]) => life.note(format(...args)))
  replace(process, 'exit', ({ life }, code: unknown) => {
    life.exit(code)
    throw new Error('the simulated process has exited')
  })
  // A simulated process gets no signals. Its listeners would pile up on the test runner, one for each seed.
  for (const key of ['on', 'once'])
    replace(process, key, ({ real }, event: unknown, listener: unknown) =>
      String(event).startsWith('SIG') ? process : real(event, listener),
    )
}
