import {
  currentKey,
  decodeRecord,
  emptyVersion,
  globalScope,
  instancesRange,
  type StoredVersion,
} from '../config-record.ts'
import type { ConfigReader } from '../config-types.ts'
import { ConfigService } from '../config.ts'
import { versionFor } from '../staged-release.ts'
import { checkConfigVersions, type SeenConfig } from './config-versions.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'

/** The lease TTL of the instances' version reports. */
const reportTtlMs = 15_000
/** The errors that are expected when another writer came first, or when the schema refuses a value. */
const refusals = ['conflict', 'not-found', 'invalid-argument']

const schema = {
  type: 'object',
  properties: { a: { type: 'integer', minimum: 0 }, b: { type: 'integer' }, shared: { type: 'integer' } },
}
const isAllowed = (values: Readonly<Record<string, unknown>>): boolean => Number(values['a'] ?? 0) >= 0

const instanceOf = (name: string): string => name.split('.')[0] as string

async function isListed(user: User): Promise<boolean> {
  const config = new ConfigService(user.parts)
  return (await user.insisted(() => config.instances('succession'))).length > 0
}

/** Simulated users write, stage, promote, abort, roll back and try invalid values. Observers read with local copies. */
export class ConfigWorkload extends Workload<ConfigReader> {
  readonly leavesNothingUnder = [instancesRange(globalScope).key]
  override readonly takeOverMs = reportTtlMs
  readonly #seen: SeenConfig[] = []
  readonly counts = { written: 0, staged: 0, ended: 0, fromCopies: 0, stale: 0, seen: 0 }
  #writeCount = 0

  /** For the takeover test: lists an instance. Its process is killed, and `takeOver` waits until it is gone. */
  async take(user: User): Promise<void> {
    new ConfigService(user.parts).open('succession', { instance: 'mortal' })
    while (!(await isListed(user))) await user.pause(50)
  }

  override async takeOver(user: User): Promise<void> {
    while (await isListed(user)) await user.pause(20)
  }

  async use(user: User): Promise<void> {
    const config = new ConfigService({ ...user.parts, maxHistory: 1_000 })
    await user.repeatWith(config, async () => {
      if (await user.succeeded(() => this.#write(user, config), refusals)) this.rounds++
      await user.pause(200)
    })
  }

  override async observe(user: User): Promise<void> {
    const config = new ConfigService(user.parts)
    const instance = instanceOf(user.name)
    for (const service of this.namesOf('service')) {
      const localCopy = `copies/${instance}-${service}`
      const pullEvery = user.random.pick([2_000, 10_000, 60_000])
      const openedAt = {
        version: this.#versionFor(service, instance).version,
        globalVersion: this.#versionFor(globalScope, instance).version,
      }
      const reader = config.open(service, { instance, localCopy, pullEvery })
      const name = `${user.name}/${service}`
      this.present.set(reader, user.name)
      reader.subscribe((state) => {
        if (state.source === 'local-copy') this.counts.fromCopies++
        if (state.stale) this.counts.stale++
        const { version, globalVersion, values, source } = state
        const observed = { reader: name, service, instance, version, globalVersion, values }
        this.counts.seen++
        this.#seen.push(source === 'store' ? { ...observed, openedAt } : observed)
      })
    }
    await user.observeWith(config)
  }

  /** Whether every reader runs the versions that the store has released to it. */
  override hasConverged(): boolean {
    const { configuration } = this.stage
    return (
      this.present.size === configuration.observers * configuration.things &&
      [...this.present.keys()].every(({ service, instance, current }) => {
        if (current === undefined || current.stale || current.source !== 'store') return false
        return (
          current.version === this.#versionFor(service, instance).version &&
          current.globalVersion === this.#versionFor(globalScope, instance).version
        )
      })
    )
  }

  override judge(): InvariantViolation | undefined {
    return checkConfigVersions(this.#seen, isAllowed, this.stage.log.events)
  }

  #versionFor(scope: string, instance: string): StoredVersion {
    const key = currentKey(scope)
    const kv = this.stored(key)
    const record = kv && decodeRecord(key, kv.value)
    return record === undefined ? emptyVersion : versionFor(scope, record, { instance, labels: {} })
  }

  /** Makes one random change. Rejects if another writer came first. */
  async #write(user: User, config: ConfigService): Promise<unknown> {
    const { random } = user
    const signed = { author: user.name }
    const scope = random.pick(this.namesOf('service'))
    const document = await user.tried(() => config.get(scope))
    if (document === undefined) return undefined
    const { latest, staged, stable } = document
    if (latest === 0) return await config.setSchema(scope, schema, signed)
    const number = ++this.#writeCount
    const values = { a: number, b: number }
    if (staged !== undefined && random.chance(0.5)) {
      this.counts.ended++
      const { share } = staged
      return await random.pick([
        () => config.promote(scope, signed),
        () => config.abort(scope, signed),
        () => config.release(scope, { share: Math.min(100, share + 30) }, signed),
      ])()
    }
    const written = await random.pick([
      () => config.set(scope, values, signed),
      () => config.set(scope, values, { ...signed, expectedVersion: latest }),
      () => config.set(scope, { a: -number, b: number }, signed),
      () => config.set(scope, { own: number }, { ...signed, instance: 'observer1' }),
      () => config.set(globalScope, { shared: number, b: -number }, signed),
      () => config.rollback(scope, Math.max(1, stable.version - 1), signed),
      () => config.set(scope, values, { ...signed, release: { share: 50 } }),
    ])()
    this.counts.written++
    if (written.staged !== undefined) this.counts.staged++
    return written
  }
}
