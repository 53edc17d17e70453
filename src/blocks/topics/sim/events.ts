import { asAlthingError } from '../../../core/contracts/errors.ts'
import type { EventStore, Fold } from '../events/event-store.ts'
import type { Projection } from '../events/projection.ts'
import { projectionKeys } from '../events/read-model.ts'
import { topicPrefix } from '../topic-keys.ts'
import { TopicService } from '../topic-service.ts'
import { firstViolation, type InvariantViolation } from '../../../testing/invariants/violation.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'

const topic = 'ledger'
const prefix = `${topicPrefix(topic)}events/`
const streams = ['a', 'b', 'c'] as const
const types = { noted: {} }
type Types = typeof types

/** The state is the history itself: each event's data is a unique name. */
const history: Fold<Types, string[]> = {
  initial: () => [],
  apply: (names, { data }) => [...names, data as string],
  snapshot: { name: 'history', every: 25 },
}

interface Program {
  readonly service: TopicService
  readonly events: EventStore<Types>
  readonly projection: Projection<Types>
}

/** Simulates an event store. Every user sends commands to a few streams, retries some, and shares one projection. */
export class EventWorkload extends Workload {
  readonly leavesNothingUnder = [`${prefix}pending/`]
  override readonly takeOverMs = this.stage.configuration.ttlMs + 2_000
  readonly counts = { commands: 0, unanswered: 0, repeated: 0, projected: 0, messagesTwice: 0 }
  /** The longest history of each stream that any user has seen. */
  readonly #known = new Map<string, readonly string[]>()
  readonly #refused = new Set<string>()
  #commandCount = 0

  async use(user: User): Promise<void> {
    const { service, events } = this.#start(user)
    await user.repeatWith(service, () => this.#command(user, events, user.random.pick(streams)), 100)
  }

  /** The run's last phase: reads everything once more, without snapshots. */
  async take(user: User): Promise<void> {
    const { service, events, projection } = this.#start(user)
    await user.insisted(() => projection.caughtUp())
    const whole = { ...history, snapshot: undefined }
    for (const stream of streams) await user.insisted(() => this.#load(user, events, stream, whole))
    const appends = new Set<string>()
    await user.insisted(async () => {
      appends.clear()
      this.counts.messagesTwice = 0
      for await (const { data } of service.open<{ id: string }>(topic).read({ until: 'end' }))
        if (appends.has(data.id)) this.counts.messagesTwice++
        else appends.add(data.id)
    })
  }

  override async takeOver(user: User): Promise<void> {
    const { events, projection } = this.#start(user)
    await user.pause(1_000)
    await Promise.all(streams.map((stream) => this.#command(user, events, stream)))
    await user.insisted(() => projection.caughtUp())
  }

  override judge(): InvariantViolation | undefined {
    const projected = this.storedUnder<string[]>(projectionKeys(prefix, 'copy').state(1, ''))
    const total = projected.size === 0 ? 0 : Number(projected.get('total'))
    const histories = streams.map((stream) => [stream, projected.get(stream) ?? []] as const)
    this.counts.projected = histories.reduce((sum, [, names]) => sum + names.length, 0)
    return (
      firstViolation('one-history', this.#known, ([stream, names]) => {
        const wrong = names.find((name, i) => this.#refused.has(name) || names.indexOf(name) < i)
        return wrong && `stream ${stream} has ${wrong}, which was refused or is there twice`
      }) ??
      firstViolation('projected-once', histories, ([stream, names]) => {
        if (total !== this.counts.projected)
          return `${total} events were counted, not ${this.counts.projected}`
        const known = this.#known.get(stream) ?? []
        const at = known.findIndex((name, i) => names[i] !== name)
        return at < 0
          ? undefined
          : `event ${at + 1} of ${stream} is ${known[at]}, and ${names[at]} was projected`
      })
    )
  }

  #start(user: User): Program {
    const service = new TopicService(user)
    const events = service.events(topic, { types, partitions: user.configuration.things })
    const projection = events.projection('copy', {
      async apply({ stream, data }, state) {
        state.put(stream, [...((await state.get<string[]>(stream)) ?? []), data])
        state.put('total', ((await state.get<number>('total')) ?? 0) + 1)
      },
    })
    projection.start({ ttl: user.ttlMs })
    return { service, events, projection }
  }

  async #command(user: User, events: EventStore<Types>, stream: string): Promise<void> {
    const id = `c${++this.#commandCount}`
    // A command with an id appends two events, which also tests that they are stored together.
    const hasId = !user.random.chance(0.7)
    const names = hasId ? [id, `${id}+`] : [id]
    const decidedOn = new Map<number, readonly string[]>()
    let mayBeStored = false
    const noted = () => names.map((data) => ({ type: 'noted' as const, data }))
    const decide = (before: string[], version: number) => {
      decidedOn.set(version, before)
      return noted()
    }
    const execute = () => events.execute(stream, history, decide, hasId ? { id } : {})
    const attempt = () => user.tried(() => execute().catch(recordUnknownOutcome), ['conflict'])
    const recordUnknownOutcome = (error: unknown): never => {
      mayBeStored ||= asAlthingError(error).outcome === 'unknown'
      throw error
    }
    let version = await attempt()
    if (mayBeStored) this.counts.unanswered++
    // Only a command with an ID may be repeated, and it must not matter whether it was stored.
    if (hasId && (version === undefined || user.random.chance(0.3))) {
      version = (await attempt()) ?? version
      this.counts.repeated++
    }
    if (version === undefined) return void (mayBeStored || this.#refused.add(id))
    this.#checkHistory(user, stream, [...(decidedOn.get(version - names.length) ?? ['nothing']), ...names])
    if (hasId && user.random.chance(0.3)) {
      const options = { id, expectedVersion: version }
      const again = await user.tried(() => events.append(stream, noted(), options), ['conflict'])
      if (again !== undefined && again !== version)
        user.violated('one-history', `${id} was stored at versions ${version} and ${again}`)
    }
    this.counts.commands++
    this.rounds++
    await user.tried(() => this.#load(user, events, stream, history))
  }

  async #load(user: User, events: EventStore<Types>, stream: string, fold: typeof history): Promise<void> {
    const before = this.#known.get(stream)?.length ?? 0
    const { state, version } = await events.load(stream, fold)
    const problem = `${stream} had ${before} events, then ${state.length} at version ${version}`
    if (version < before || state.length !== version) user.violated('one-history', problem)
    this.#checkHistory(user, stream, state)
  }

  #checkHistory(user: User, stream: string, names: readonly string[]): void {
    const known = this.#known.get(stream) ?? []
    const at = names.findIndex((name, i) => i < known.length && known[i] !== name)
    if (at >= 0) user.violated('one-history', `event ${at + 1} of ${stream} is ${known[at]} and ${names[at]}`)
    if (names.length > known.length) this.#known.set(stream, names)
  }
}
