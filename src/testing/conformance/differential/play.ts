import { type ByteString, byteStringFromBytes } from '../../../core/base/bytes.ts'
import {
  type AlthingError,
  asAlthingError,
  type ErrorCode,
  errorFromJson,
  isAlthingError,
} from '../../../core/contracts/errors.ts'
import {
  type LeaseGrant,
  type LeaseId,
  limitsOf,
  type OperationReply,
  type RangeReply,
  type RangeRequest,
  type Store,
  type TxnReply,
  type TxnRequest,
} from '../../../core/contracts/store.ts'
import { pollUntil } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { StoreModel } from '../../../core/model/store-model.ts'
import type { StoreMutation, StoreReply } from '../../../core/model/types.ts'
import { isReadOnly } from '../../../core/model/txn.ts'
import { EventLog, type RevisionEvents } from '../../checkers/event-log.ts'
import { checkWatches } from '../../checkers/watch-guarantees.ts'
import { bytesOf, plainKeyValue } from '../plain.ts'
import type { DrawnCommand, LeaseReference } from './command.ts'
import { FollowedWatch } from './followed-watch.ts'
import {
  EngineTerms,
  modelTerms,
  type Moment,
  resolveKeys,
  resolveLease,
  resolveRange,
  resolveRevision,
  resolveTxn,
} from './terms.ts'

type Command<Type extends DrawnCommand['type']> = DrawnCommand & { readonly type: Type }

/** The first mismatch between the engine and the model. */
export interface Difference {
  /** The index of the mismatching command, or the number of commands if the final check failed. */
  readonly at: number
  readonly command?: DrawnCommand
  readonly expected: string
  readonly actual: string
}

export interface PlayOptions {
  readonly stores: readonly Store[]
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  readonly model: StoreModel
}

const maxWatches = 8
const lapseTtlMs = 300
/** How much later than the engine promises a lease may expire, on a busy machine. */
const lapseTimeoutMs = 20_000
const stamp = { session: 0, sequence: 0, acknowledged: 0 } as const

class Differs extends Error {
  readonly expected: string
  readonly actual: string

  constructor(expected: unknown, actual: unknown) {
    super(
      'the engine and the model differ: the engine under test returned a different result than the reference store',
    )
    this.expected = textOf(expected)
    this.actual = textOf(actual)
  }
}

/** Runs each command on an engine and on the model, and compares all replies, watches and the final state. */
export async function play(
  commands: readonly DrawnCommand[],
  options: PlayOptions,
): Promise<Difference | undefined> {
  const run = await DifferentialPlay.begin(options)
  let at = 0
  let hasMatched = false
  try {
    for (const command of commands) {
      await run.step(command)
      at++
    }
    await run.finish()
    hasMatched = true
    return undefined
  } catch (error) {
    const command = commands[at]
    const place = command === undefined ? { at } : { at, command }
    if (error instanceof Differs) return { ...place, expected: error.expected, actual: error.actual }
    return { ...place, expected: 'an answer', actual: textOf(error) }
  } finally {
    await run.tidy(hasMatched)
  }
}

/** One run of the commands, against the engine and the model in step. A mismatch throws {@link Differs}. */
class DifferentialPlay {
  readonly #stores: readonly Store[]
  readonly #world: PlayOptions['world']
  readonly #model: StoreModel
  readonly #terms: EngineTerms
  readonly #leases: number[] = []
  /** All leases that the engine has granted, even those that have ended. */
  readonly #granted: LeaseId[] = []
  readonly #changes: RevisionEvents[] = []
  readonly #open: FollowedWatch[] = []
  readonly #closed: FollowedWatch[] = []

  private constructor({ stores, world, model }: PlayOptions, terms: EngineTerms) {
    this.#stores = stores
    this.#world = world
    this.#model = model
    this.#terms = terms
  }

  /** Both are compacted up to their start, so that an engine with a history behaves like a new one. */
  static async begin(options: PlayOptions): Promise<DifferentialPlay> {
    const { world, model } = options
    const prefix = `d${Buffer.from(world.random.bytes(6)).toString('hex')}/`
    const store = options.stores[0] as Store
    // A store's first revision has no event, so a write keeps the run from beginning there.
    await store.txn({ then: [{ op: 'put', key: prefix, value: new Uint8Array() }] })
    const { revision } = await store.txn({ then: [{ op: 'delete', key: prefix }] })
    await store.compact(revision)
    model.apply({ ...stamp, type: 'compact', revision: model.revision })
    return new DifferentialPlay(options, new EngineTerms(prefix, revision))
  }

  async step(command: DrawnCommand): Promise<void> {
    switch (command.type) {
      case 'txn':
        return this.#txn(command)
      case 'range':
        return this.#range(command)
      case 'grant':
        await this.#grant(this.#storeFor(command), command.ttlMs)
        return
      case 'renew':
        return this.#renew(command)
      case 'renewMany':
        return this.#renewMany(command)
      case 'revoke':
        return this.#revoke(command)
      case 'leases':
        return this.#compareLeases(this.#storeFor(command))
      case 'compact':
        return this.#compact(command)
      case 'watch':
        return this.#watch(command)
      case 'closeWatch':
        return this.#closeWatch(command.ago)
      case 'lapse':
        return this.#lapse(command)
    }
  }

  async finish(): Promise<void> {
    const [store] = this.#stores as [Store]
    await this.#awaitWatches()
    for (const back of [0, 1, 2, 5, 10, 20]) {
      const revision = Math.max(1, this.#model.revision - back)
      await this.#compareAll(store, revision)
    }
    await this.#compareLeases(store)
    const log = new EventLog(this.#changes)
    const observations = [...this.#closed, ...this.#open].map((watch) => watch.observation(this.#terms))
    const { findings } = checkWatches(log, observations)
    if (findings.length > 0) {
      throw new Differs('watches that keep their guarantees', findings.slice(0, 5))
    }
  }

  /** Removes the run's keys and leases, even after a mismatch. A leftover lease would expire during a later run. */
  async tidy(hasMatched: boolean): Promise<void> {
    for (const watch of this.#open) watch.close()
    const [store] = this.#stores as [Store]
    const { prefix, end } = this.#terms
    // A failure here has been reported already, or will be by the next run.
    await store.txn({ then: [{ op: 'delete', key: prefix, end }] }).catch(() => undefined)
    const left = hasMatched ? this.#granted.filter((lease) => this.#isInModel(lease)) : this.#granted
    for (const lease of left) await store.revokeLease(lease).catch(() => undefined)
  }

  #isInModel(lease: LeaseId): boolean {
    const ofModel = this.#terms.modelLease(lease)
    return ofModel !== undefined && this.#model.hasLease(ofModel)
  }

  get #moment(): Moment {
    return { revision: this.#model.revision, leases: this.#leases }
  }

  #storeFor({ via }: DrawnCommand): Store {
    return this.#stores[via % this.#stores.length] as Store
  }

  async #txn(command: Command<'txn'>): Promise<void> {
    const moment = this.#moment
    const modelRequest = resolveTxn(command, moment, modelTerms)
    const expected = this.#apply({ type: 'txn', ...modelRequest })
    const request = resolveTxn(command, moment, this.#terms)
    const call = this.#storeFor(command).txn(request)
    const actual = await answerOf(call.then((reply) => this.#terms.modelTxn(reply)))
    // The error of a read-only transaction has no outcome.
    const hasOutcome = !isReadOnly({ type: 'txn', ...modelRequest })
    if (isAlthingError(expected) && isAlthingError(actual) && this.#mayRefuse(modelRequest, actual.code)) {
      if (hasOutcome) compare(expected.outcome, actual.outcome)
    } else compareAnswers(isAlthingError(expected) ? expected : expected.reply, actual, hasOutcome, shownTxn)
  }

  /** Whether any operation of the chosen branch fails with this code. If several fail, the engine may report any. */
  #mayRefuse({ compare, then, else: otherwise }: Required<TxnRequest>, code: ErrorCode): boolean {
    const { succeeded } = this.#model.readTxn({ type: 'txn', compare, then: [], else: [] })
    return (succeeded ? then : otherwise).some((operation) => {
      if (operation.op === 'range') return codeOf(() => this.#model.range(operation)) === code
      if (operation.op !== 'put' || typeof operation.lease !== 'number' || operation.lease === 0) return false
      return code === 'lease-not-found' && !this.#model.hasLease(operation.lease)
    })
  }

  #range(command: Command<'range'>): Promise<void> {
    const moment = this.#moment
    const request = resolveRange(command, moment, this.#terms)
    return this.#compareRanges(this.#storeFor(command), resolveRange(command, moment, modelTerms), request)
  }

  /** Compares all keys at one revision. */
  #compareAll(store: Store, revision: number): Promise<void> {
    const { prefix: key, end } = this.#terms
    const request = { key, end, revision: this.#terms.revision(revision) }
    return this.#compareRanges(store, { key: '', end: null, revision }, request)
  }

  async #compareRanges(store: Store, ofModel: RangeRequest, ofEngine: RangeRequest): Promise<void> {
    const expected = await answerOf(Promise.resolve().then(() => this.#model.range(ofModel)))
    const actual = await answerOf(store.range(ofEngine).then((reply) => this.#terms.modelRange(reply)))
    const show = (reply: RangeReply): unknown => ({
      revision: reply.revision,
      ...shownReply({ op: 'range', ...reply }),
    })
    compareAnswers(expected, actual, false, show)
  }

  /** Returns the model's id of the lease. */
  async #grant(store: Store, ttlMs: number): Promise<number> {
    const expected = this.#apply({ type: 'grantLease', ttlMs })
    const actual = await store.grantLease({ ttlMs })
    this.#granted.push(actual.lease)
    if (isAlthingError(expected)) throw expected
    const isNew = this.#terms.modelLease(actual.lease) === undefined
    if (actual.ttlMs < ttlMs || !isNew) throw new Differs(`a new lease of ${ttlMs} ms`, actual)
    this.#leases.push(expected.lease)
    this.#terms.granted(expected.lease, actual.lease)
    return expected.lease
  }

  async #renew(command: Command<'renew'>): Promise<void> {
    const lease = resolveLease(command.lease, this.#moment)
    const actual = await answerOf(this.#storeFor(command).keepLeaseAlive(this.#terms.lease(lease)))
    compare(this.#expectedRenewal(lease), this.#shownRenewal(actual))
  }

  async #renewMany(command: Command<'renewMany'>): Promise<void> {
    const store = this.#storeFor(command)
    if (store.keepLeasesAlive === undefined) return
    const leases = command.leases.map((lease: LeaseReference) => resolveLease(lease, this.#moment))
    const actual = await store.keepLeasesAlive(leases.map((lease) => this.#terms.lease(lease)))
    compare(
      leases.map((lease) => this.#expectedRenewal(lease)),
      actual.map((answer) => this.#shownRenewal(answer)),
    )
  }

  #expectedRenewal(lease: number): unknown {
    return this.#model.hasLease(lease) ? { lease } : { refused: 'lease-not-found' }
  }

  #shownRenewal(answer: LeaseGrant | AlthingError): unknown {
    if (isAlthingError(answer)) return shownError(answer, false)
    return { lease: this.#terms.modelLease(answer.lease) }
  }

  async #revoke(command: Command<'revoke'>): Promise<void> {
    const lease = resolveLease(command.lease, this.#moment)
    const expected = this.#apply({ type: 'revokeLease', lease })
    const call = this.#storeFor(command).revokeLease(this.#terms.lease(lease))
    const actual = await answerOf(call.then(({ revision }) => this.#terms.modelRevision(revision)))
    compareAnswers(isAlthingError(expected) ? expected : expected.revision, actual, true)
  }

  async #compareLeases(store: Store): Promise<void> {
    const all = await store.leases()
    const actual = all.flatMap(({ lease, keys }) => {
      const ofModel = this.#terms.modelLease(lease)
      return ofModel === undefined ? [] : [{ lease: ofModel, keys: keys.map((key) => this.#terms.name(key)) }]
    })
    actual.sort((a, b) => a.lease - b.lease)
    const expected = this.#model.leases().map(({ lease, keys }) => ({ lease, keys }))
    compare(expected, actual)
  }

  /** All watches catch up first, since a lagging one may or may not be told of the compaction. */
  async #compact(command: Command<'compact'>): Promise<void> {
    await this.#awaitWatches()
    const revision = resolveRevision(command.at, this.#moment)
    const expected = this.#apply({ type: 'compact', revision })
    const call = this.#storeFor(command).compact(this.#terms.revision(revision))
    const actual = await answerOf(call.then((reply) => this.#terms.modelRevision(reply.compactRevision)))
    compareAnswers(isAlthingError(expected) ? expected : expected.compactRevision, actual, true)
  }

  async #watch(command: Command<'watch'>): Promise<void> {
    if (this.#open.length >= maxWatches) await this.#closeWatch(0)
    const { keys, from, previous } = command
    const moment = this.#moment
    const fromRevision = from === undefined ? undefined : resolveRevision(from, moment)
    const isCompacted = fromRevision !== undefined && fromRevision <= this.#model.compactRevision
    const watch = new FollowedWatch({
      world: this.#world,
      watch: this.#storeFor(command).watch({
        ...resolveKeys(keys, this.#terms),
        previous,
        fromRevision: fromRevision === undefined ? undefined : this.#terms.revision(fromRevision),
      }),
      request: {
        ...resolveKeys(keys, modelTerms),
        previous,
        fromRevision: fromRevision ?? moment.revision + 1,
      },
      resyncsAt: isCompacted ? moment.revision : undefined,
    })
    this.#open.push(watch)
    await watch.created()
    const created = this.#terms.modelRevision(watch.batches[0]?.revision ?? 0)
    if (fromRevision === undefined) compare({ created: moment.revision }, { created })
  }

  async #closeWatch(ago: number): Promise<void> {
    const [watch] = this.#open.splice(Math.max(0, this.#open.length - 1 - ago), 1)
    if (watch === undefined) return
    await watch.settle(this.#terms, this.#changes)
    watch.close()
    this.#closed.push(watch)
  }

  async #awaitWatches(): Promise<void> {
    for (const watch of this.#open) await watch.settle(this.#terms, this.#changes)
  }

  async #lapse(command: Command<'lapse'>): Promise<void> {
    const store = this.#storeFor(command)
    const { leaseTtlMsMin } = limitsOf(store.capabilities)
    const lease = await this.#grant(store, Math.max(lapseTtlMs, leaseTtlMsMin))
    const ofEngine = this.#terms.lease(lease)
    const putting = (key: ByteString, id: number) =>
      ({ op: 'put', key, value: bytesOf('!'), lease: id }) as const
    const attached = await answerOf(
      store.txn({ then: command.keys.map((key) => putting(this.#terms.key(key), ofEngine)) }),
    )
    // On a stalled machine, the lease may have expired before its keys were attached.
    const isGone = isAlthingError(attached) && attached.code === 'lease-not-found'
    if (isAlthingError(attached) && !isGone) throw attached
    const then = command.keys.map((key) => putting(key, lease))
    if (!isGone) this.#apply({ type: 'txn', compare: [], then, else: [] })
    await this.#untilEnded(store, ofEngine)
    this.#recordChange(this.#model.applyWithChange({ type: 'expireLeases', leases: [lease] }).change)
    await this.#compareAll(store, this.#model.revision)
  }

  async #untilEnded(store: Store, lease: number): Promise<void> {
    const hasEnded = async (): Promise<boolean> =>
      (await store.leases()).every((status) => status.lease !== lease)
    const timeoutMs = lapseTimeoutMs + store.capabilities.leaseExpiryResolutionMs
    if (!(await pollUntil(this.#world, hasEnded, { everyMs: 20, timeoutMs })))
      throw new Differs('the lease expires', `lease ${lease} is still alive`)
  }

  #apply<Type extends StoreMutation['type']>(
    mutation: StoreMutation & { readonly type: Type },
  ): Extract<StoreReply, { ok: true; type: Type }> | AlthingError {
    const { reply, change } = this.#model.applyWithChange({ ...stamp, ...mutation })
    this.#recordChange(change)
    return reply.ok ? (reply as Extract<StoreReply, { ok: true; type: Type }>) : errorFromJson(reply.error)
  }

  #recordChange(change: RevisionEvents | undefined): void {
    if (change !== undefined && change.events.length > 0) {
      this.#changes.push({ revision: change.revision, events: change.events })
    }
  }
}

function codeOf(read: () => unknown): ErrorCode | undefined {
  try {
    read()
    return undefined
  } catch (error) {
    return asAlthingError(error).code
  }
}

/** Resolves with the answer or the refusal. An outage or a foreign error is rethrown. */
async function answerOf<T>(call: Promise<T>): Promise<T | AlthingError> {
  try {
    return await call
  } catch (error) {
    const refusal = asAlthingError(error)
    if (refusal.retryable || refusal.code === 'internal') throw error
    return refusal
  }
}

function compare(expected: unknown, actual: unknown): void {
  if (textOf(expected) !== textOf(actual)) throw new Differs(expected, actual)
}

/** Checks that both refuse alike, or give the same answer in the model's terms. */
function compareAnswers<T>(
  expected: T | AlthingError,
  actual: T | AlthingError,
  hasOutcome: boolean,
  show: (answer: T) => unknown = (answer) => answer,
): void {
  const shown = (answer: T | AlthingError): unknown =>
    isAlthingError(answer) ? shownError(answer, hasOutcome) : show(answer)
  compare(shown(expected), shown(actual))
}

function shownError({ code, outcome }: AlthingError, hasOutcome: boolean): unknown {
  return hasOutcome ? { refused: code, outcome } : { refused: code }
}

function shownTxn({ revision, succeeded, replies }: TxnReply): unknown {
  return { revision, succeeded, replies: replies.map(shownReply) }
}

function shownReply(reply: OperationReply): object {
  if (reply.op === 'range') {
    const { count, more } = reply
    return { count, more, kvs: reply.kvs.map((kv) => plainKeyValue(kv, '')) }
  }
  if (reply.op === 'put') {
    return { put: reply.previous === undefined ? null : plainKeyValue(reply.previous, '') }
  }
  return { deleted: reply.deleted, previous: reply.previous?.map((kv) => plainKeyValue(kv, '')) ?? null }
}

function textOf(value: unknown): string {
  if (value instanceof Error) return `${value.name}: ${value.message}`
  return typeof value === 'string'
    ? value
    : JSON.stringify(value, (_, part: unknown) =>
        part instanceof Uint8Array ? byteStringFromBytes(part) : part,
      )
}
