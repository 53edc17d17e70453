import { isConvergent } from '../../../core/contracts/shards.ts'
import type { ReadOptions } from '../../../core/contracts/store.ts'
import { Session } from '../../../core/store/session.ts'
import type { WriteOrderOptions } from '../../../testing/checkers/consistency/staleness.ts'
import { Calls } from './calls.ts'
import { registers } from './keys.ts'
import { type Level, levelsOf, optionsOf } from './levels.ts'
import type { ShardConfiguration } from './shard-configuration.ts'
import { putting, type ShardUser, textOf } from './shard-user.ts'

/** A simulated browser, which keeps a session token and has at most one request in flight. */
interface Visitor {
  readonly name: string
  token?: string
  servedBy?: ShardUser
}

/** A workload that puts unique values, and reads them at every level. Between requests, a session is only its token. */
export class Registers {
  readonly calls = new Calls<Level | 'write'>()
  readonly counts = { tokensPassed: 0 }
  readonly #configuration: ShardConfiguration
  readonly #visitors: readonly Visitor[]
  readonly #revisionByValue = new Map<unknown, number>()
  #values = 0
  #newcomers = 0

  constructor(configuration: ShardConfiguration) {
    this.#configuration = configuration
    this.#visitors = Array.from({ length: configuration.sessions }, (_, i) => ({ name: `session${i + 1}` }))
  }

  /** Convergent stores order writes by their stamps, which follow clocks that faults may have skewed. */
  get writeOrder(): WriteOrderOptions {
    if (!isConvergent(this.#configuration.settings.replication)) return {}
    return { versionOf: ({ input }) => this.#revisionByValue.get((input as string[][])[0]?.[2]) as number }
  }

  async once(user: ShardUser): Promise<void> {
    const roll = user.random.float()
    if (roll < 0.2) await this.#readEffectThenCause(user)
    else if (roll < 0.3 && !isConvergent(this.#configuration.settings.replication))
      await this.#readDuringTxn(user)
    else await this.#serve(user)
  }

  /** Puts without pausing, so that writes land in each step of a transfer that has just begun. */
  async burst(user: ShardUser): Promise<void> {
    const keys = user.random.shuffle(registers).slice(0, 3)
    const putMany = async (key: string): Promise<void> => {
      const { name, session } = this.#newSession()
      for (let i = 0; i < 12; i++) if (!(await this.put(user, name, [key], { session }))) break
    }
    await Promise.all(keys.map(putMany))
  }

  /** Returns false if the read failed. */
  async get(
    user: ShardUser,
    process: string,
    key: string,
    level: Level,
    more?: ReadOptions,
  ): Promise<boolean> {
    const options = { ...optionsOf(level, this.#configuration), ...more }
    const asked = { process, tag: level, steps: [['get', key]] }
    const read = () => user.store.range({ key }, options)
    const reply = await this.calls.perform(user, asked, read, ({ kvs }) => [textOf(kvs[0])])
    for (const kv of reply?.kvs ?? []) this.#revisionByValue.set(textOf(kv), kv.modRevision)
    return reply !== undefined
  }

  /** Returns false if the write failed. */
  async put(
    user: ShardUser,
    process: string,
    keys: readonly string[],
    options?: ReadOptions,
  ): Promise<boolean> {
    const steps = keys.map((key) => ['put', key, `v${++this.#values}`] as const)
    const then = steps.map(([, key, value]) => putting(key, value))
    const asked = { process, tag: 'write', steps } as const
    const write = () => user.store.txn({ then }, options)
    const reply = await this.calls.perform(user, asked, write, () => steps.map(() => null))
    if (reply !== undefined) this.#revisionByValue.set(steps[0]?.[2], reply.revision)
    return reply !== undefined
  }

  /** Serves one visitor's request. With few keys and one level, a read often follows a write that it could miss. */
  async #serve(user: ShardUser): Promise<void> {
    const { random } = user
    const visitor = random.shuffle(this.#visitors).find(({ servedBy }) => servedBy?.isAlive() !== true)
    if (visitor === undefined) return
    visitor.servedBy = user
    if (visitor.token !== undefined) this.counts.tokensPassed++
    const session = new Session(visitor.token)
    const keys = random.shuffle(registers).slice(0, 2)
    const { settings } = this.#configuration
    const level = random.pick(levelsOf(settings))
    for (let left = random.integer(1, 6); left > 0; left--) {
      const putsBothKeys = !isConvergent(settings.replication) && random.chance(0.1)
      if (putsBothKeys) user.mayBeStruck()
      if (putsBothKeys || random.chance(0.3))
        await this.put(user, visitor.name, putsBothKeys ? keys : [random.pick(keys)], { session })
      else await this.get(user, visitor.name, random.pick(keys), level, level === 'quorum' ? {} : { session })
      visitor.token = session.token
    }
    visitor.servedBy = undefined
  }

  /** One session puts a cause and its effect. Then fresh sessions read the effect, followed by the cause. */
  async #readEffectThenCause(user: ShardUser): Promise<void> {
    const keys = user.random.shuffle(registers).slice(0, 2)
    const writer = this.#newSession()
    for (const key of keys) await this.put(user, writer.name, [key], { session: writer.session })
    const levels = user.random.shuffle(levelsOf(this.#configuration.settings)).slice(0, 3)
    await Promise.all(
      levels.map(async (level) => {
        const { name, session } = this.#newSession()
        for (const key of keys.toReversed())
          await this.get(user, name, key, level, level === 'quorum' ? {} : { session })
      }),
    )
  }

  /** Sessions read two keys alternately while one transaction puts both. */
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
    return { name: `newcomer${++this.#newcomers}`, session: new Session() }
  }
}
