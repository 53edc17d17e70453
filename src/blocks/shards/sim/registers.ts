// The part of the shard simulation that tests read consistency. Simulated client processes (users) put unique values
// into a few keys, the `registers`, and read them at each consistency level. Checkers later judge the recorded calls.
// A convergent store accepts writes on any replica, so it gets no transactions over several keys.
import { isConvergent } from '../../../core/contracts/shards.ts'
import type { ReadOptions } from '../../../core/contracts/store.ts'
import { Session } from '../../../core/store/session.ts'
import type { WriteOrderOptions } from '../../../testing/checkers/consistency/staleness.ts'
import { Calls } from './calls.ts'
import { registers } from './keys.ts'
import { type Level, levelsOf, optionsOf } from './levels.ts'
import type { ShardConfiguration } from './shard-configuration.ts'
import { putting, type ShardUser, textOf } from './shard-user.ts'

/** One put of a transaction, as the history records it. */
type PutStep = readonly [op: 'put', key: string, value: string]

const firstValueOf = ([first]: readonly PutStep[]): string | undefined => first?.[2]

/** A quorum read must be fresh without the help of a session. */
const sessionFor = (level: Level, session: Session): ReadOptions => (level === 'quorum' ? {} : { session })

/** A simulated browser with at most one request in flight. Between requests, its session is only its token. */
interface Visitor {
  readonly name: string
  token?: string
  servedBy?: ShardUser
}

export class Registers {
  /** The history for the checkers. Each call is tagged with its read level, or as a write. */
  readonly calls = new Calls<Level | 'write'>()
  readonly counts = { tokensPassed: 0 }
  readonly #configuration: ShardConfiguration
  readonly #isConvergent: boolean
  readonly #visitors: readonly Visitor[]
  readonly #revisionByValue = new Map<unknown, number>()
  #valueCount = 0
  #sessionCount = 0

  constructor(configuration: ShardConfiguration) {
    this.#configuration = configuration
    this.#isConvergent = isConvergent(configuration.settings.replication)
    this.#visitors = Array.from({ length: configuration.sessions }, (_, i) => ({ name: `session${i + 1}` }))
  }

  /** Tells the checkers how to order writes: by real time, or on a convergent store by revision, as clocks may skew. */
  get writeOrder(): WriteOrderOptions {
    if (!this.#isConvergent) return {}
    return { versionOf: ({ input }) => this.#revisionByValue.get(firstValueOf(input as PutStep[])) as number }
  }

  /** Runs one scenario, chosen at random. */
  async once(user: ShardUser): Promise<void> {
    const roll = user.random.float()
    if (roll < 0.2) await this.#readEffectThenCause(user)
    else if (roll < 0.3 && !this.#isConvergent) await this.#readDuringTxn(user)
    else await this.#serveVisitor(user)
  }

  /** Puts without pausing after an operator's action, so that writes land in each step of a data transfer it began. */
  async burst(user: ShardUser): Promise<void> {
    const keys = user.random.shuffle(registers).slice(0, 3)
    const putMany = async (key: string): Promise<void> => {
      const { name, session } = this.#newSession()
      for (let i = 0; i < 12; i++) if (!(await this.put(user, name, [key], { session }))) break
    }
    await Promise.all(keys.map(putMany))
  }

  /** Reads a key, and records the call under the name `caller`. Returns false if the read failed. */
  async get(
    user: ShardUser,
    caller: string,
    key: string,
    level: Level,
    extraOptions?: ReadOptions,
  ): Promise<boolean> {
    const options = { ...optionsOf(level, this.#configuration), ...extraOptions }
    const request = { process: caller, tag: level, steps: [['get', key]] }
    const read = () => user.store.range({ key }, options)
    const reply = await this.calls.perform(user, request, read, ({ kvs }) => [textOf(kvs[0])])
    for (const kv of reply?.kvs ?? []) this.#revisionByValue.set(textOf(kv), kv.modRevision)
    return reply !== undefined
  }

  /** Puts a new value into each key in one transaction, and records the call. Returns false if it failed. */
  async put(
    user: ShardUser,
    caller: string,
    keys: readonly string[],
    options?: ReadOptions,
  ): Promise<boolean> {
    const steps = keys.map((key) => ['put', key, `v${++this.#valueCount}`] as const)
    const puts = steps.map(([, key, value]) => putting(key, value))
    const request = { process: caller, tag: 'write', steps } as const
    const write = () => user.store.txn({ then: puts }, options)
    const emptyResults = () => steps.map(() => null)
    const reply = await this.calls.perform(user, request, write, emptyResults)
    if (reply !== undefined) this.#revisionByValue.set(firstValueOf(steps), reply.revision)
    return reply !== undefined
  }

  /** Serves one visitor's request. With few keys and one level, a read often follows a write that it could miss. */
  async #serveVisitor(user: ShardUser): Promise<void> {
    const { random } = user
    const visitor = random.shuffle(this.#visitors).find(({ servedBy }) => servedBy?.isAlive() !== true)
    if (visitor === undefined) return
    visitor.servedBy = user
    if (visitor.token !== undefined) this.counts.tokensPassed++
    const session = new Session(visitor.token)
    const keys = random.shuffle(registers).slice(0, 2)
    const level = random.pick(levelsOf(this.#configuration.settings))
    for (let left = random.integer(1, 6); left > 0; left--) {
      const putsBothKeys = !this.#isConvergent && random.chance(0.1)
      // `mayBeStruck` sometimes kills or stalls the process in the middle of the commit that follows.
      if (putsBothKeys) user.mayBeStruck()
      if (putsBothKeys || random.chance(0.3))
        await this.put(user, visitor.name, putsBothKeys ? keys : [random.pick(keys)], { session })
      else await this.get(user, visitor.name, random.pick(keys), level, sessionFor(level, session))
      visitor.token = session.token
    }
    visitor.servedBy = undefined
  }

  /** Tests causality: one session puts two keys in turn, and fresh sessions read them in the opposite order. */
  async #readEffectThenCause(user: ShardUser): Promise<void> {
    const keys = user.random.shuffle(registers).slice(0, 2)
    const writer = this.#newSession()
    for (const key of keys) await this.put(user, writer.name, [key], { session: writer.session })
    const levels = user.random.shuffle(levelsOf(this.#configuration.settings)).slice(0, 3)
    await Promise.all(
      levels.map(async (level) => {
        const { name, session } = this.#newSession()
        for (const key of keys.toReversed())
          await this.get(user, name, key, level, sessionFor(level, session))
      }),
    )
  }

  /** Tests atomicity: sessions read two keys alternately while one transaction puts both. */
  async #readDuringTxn(user: ShardUser): Promise<void> {
    const keys = user.random.shuffle(registers).slice(0, 2)
    let isDone = false
    const read = async (level: Level): Promise<void> => {
      const { name, session } = this.#newSession()
      for (let turn = 0; !isDone && turn < 8; turn++)
        await this.get(user, name, keys[turn % 2] as string, level, { session })
    }
    user.mayBeStruck()
    const put = this.put(user, this.#newSession().name, keys).then(() => (isDone = true))
    await Promise.all([put, read('linearizable'), read(user.random.pick(['sequential', 'causal'] as const))])
  }

  #newSession(): { readonly name: string; readonly session: Session } {
    return { name: `newcomer${++this.#sessionCount}`, session: new Session() }
  }
}
