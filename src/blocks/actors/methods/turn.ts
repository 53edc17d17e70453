// A `Turn` is the `self` that one run of an actor's method receives. It collects the method's changes in a `Write`,
// and the actor adopts them only if the method succeeds. The runtime's functions are static, to keep them off `self`.
import { byteStringFromText, prefixRange } from '../../../core/base/bytes.ts'
import { freezeIfPlain } from '../../../core/base/exact-json.ts'
import { LazySignal } from '../../../core/base/lazy-signal.ts'
import { checkedName } from '../../../core/block/names.ts'
import { checkLoss } from '../../../core/contracts/check-loss.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { unchangedJson, valueDialects } from '../../../core/contracts/values.ts'
import { checkedPriority, currentTraceparent } from '../../../core/messages/message.ts'
import { startTimeOf } from '../../../core/messages/start-time.ts'
import type { Activation } from '../activation/activation.ts'
import type { EffectRecord, MailRecord } from '../actor-keys.ts'
import { ActorKind, type AnyState, frozenJson } from '../actor-kind.ts'
import type { ActorContext } from '../actor-types.ts'
import type { ActorList, ActorMap, ActorTimers } from '../collection-types.ts'
import type {
  ActorJobSettings,
  ActorMessageSettings,
  ActorTarget,
  ActorWorkflowSettings,
} from '../effect-types.ts'
import type { Silo } from '../hosting/silo.ts'
import { Write } from '../storage/write.ts'
import { messageJson } from '../wire.ts'
import { checkedValue, Draft } from './draft.ts'
import { addWork } from './owned-work.ts'
import { StoredList } from './stored-list.ts'
import { StoredMap } from './stored-map.ts'
import { StoredTimers } from './stored-timers.ts'

/** Bytes left free in an effect: a job needs room for its header and failure, and a topic takes 1,000,000 bytes. */
const headerRoom = 64 * 1024

/** A trace follows at most this many tells in a row. An actor that keeps telling itself would make it endless. */
const maxTracedHops = 16

export class Turn implements ActorContext<AnyState, unknown> {
  readonly #actor: Activation
  readonly #silo: Silo
  readonly #hops: number
  #state: AnyState
  #write: Write | undefined
  #lost: LazySignal | undefined
  #draft: Draft | undefined
  #mode: 'writing' | 'reading' | 'destroyed'
  #isOver = false

  constructor(actor: Activation, silo: Silo, hops = 0, isReadOnly = false) {
    this.#mode = isReadOnly ? 'reading' : 'writing'
    this.#hops = hops
    this.#actor = actor
    this.#silo = silo
    actor.state = silo.kind.dates.asStored(actor.state)
    this.#state = actor.state
  }

  /** Forbids further changes. Returns those made so far, if any. */
  static end(turn: Turn): Write | undefined {
    turn.#isOver = true
    return turn.#write
  }

  /** Reads what `complete` needs, once the method has returned. Await the promise, if there is one. */
  static load(turn: Turn): Promise<unknown> | undefined {
    turn.#isOver = true
    return turn.#draft?.load()
  }

  /** Returns all changes. Throws `too-large`. */
  static complete(turn: Turn): Write {
    turn.#write ??= new Write(turn.#actor)
    turn.#draft?.apply(turn.#write)
    return turn.#write
  }

  /** Applies the changes to the loaded actor. Call it once they are queued for the store. */
  static adopt(turn: Turn): void {
    turn.#actor.state = turn.#state
    turn.#draft?.remember()
    if (turn.#draft !== undefined)
      for (const reader of turn.#actor.extras?.readers ?? [])
        Turn.draft(reader.turn as Turn).stayBefore(turn.#draft)
    if (turn.#mode === 'destroyed') turn.#silo.catalog.apply(turn.#actor, 'retire')
  }

  static lose(turn: Turn, reason: Error): void {
    turn.#lost ??= new LazySignal()
    turn.#lost.abort(reason)
  }

  static draft(turn: Turn): Draft {
    turn.#draft ??= new Draft(turn.#actor, turn.#silo, {
      change: (what) => turn.#change(what),
      changes: () => {
        if (turn.#lost?.fired !== undefined) throw turn.#lost.fired.reason
        return turn.#write
      },
    })
    return turn.#draft
  }

  get signal(): AbortSignal {
    return this.lost
  }

  get lost(): AbortSignal {
    this.#lost ??= new LazySignal()
    return this.#lost.signal
  }

  get id(): string {
    return this.#actor.id
  }

  get token(): number {
    return this.#actor.partition.token
  }

  get state(): AnyState {
    return this.#state
  }

  get memory(): unknown {
    return this.#actor.memory
  }

  get timers(): ActorTimers {
    return StoredTimers.of(Turn.draft(this))
  }

  set(part: string, value: unknown): void {
    const { parts, defaults, dates, watched, version } = this.#silo.kind
    const keyPrefix = parts.get(part)
    if (keyPrefix === undefined)
      throw invalidArgument('part', part, `one of the state's fields: ${[...parts.keys()].join(', ')}`)
    const what = `the state field '${part}'`
    const json = value === undefined ? undefined : fieldJson(part, value)
    const bytes = json === undefined ? undefined : checkedValue(what, json, this.#silo.limits)
    const write = this.#change(what)
    write.put(keyPrefix + byteStringFromText(this.id), bytes)
    if (watched.includes(part)) write.isWatched = true
    if (version > 1) Turn.draft(this).stampVersion(write)
    const state = { ...this.#state }
    if (json === undefined) state[part] = dates.own(defaults[part])
    // Only JSON with a tab can hold a date.
    else state[part] = json.includes('\t') ? dates.keep(value) : value
    this.#state = Object.freeze(state)
  }

  list<Item>(name: string): ActorList<Item> {
    const draft = Turn.draft(this)
    return draft.handle(`list ${checkedName('name', name)}`, () => new StoredList<Item>(draft, name))
  }

  map<Value>(name: string): ActorMap<Value> {
    return new StoredMap(Turn.draft(this), checkedName('name', name))
  }

  tell(id: string, method: string, input?: unknown): void {
    const silo = this.#silo
    checkedName('id', id)
    silo.kind.assertInput(method, input)
    const json = messageJson('input', checkLoss<MailRecord>('input', { id, method, input }))
    const extras = { from: this.id, isRetried: true, ...this.#traceFields() }
    // Merge the two JSON objects as text, so that the input is serialized only once.
    const full = `${json.slice(0, -1)},${JSON.stringify(extras).slice(1)}`
    // If the tell is too large with its sender and trace, store it without them.
    const fits = Buffer.byteLength(full) <= silo.limits.valueBytesMax
    const value = checkedValue('the tell() message', fits ? full : json, silo.limits)
    const write = this.#openWrite('the tell() message')
    write.put(silo.kind.keys.of('mail', silo.partitionOf(id), silo.nextOrder(this.#actor)), value)
  }

  send(actors: object, id: string, method: string, input?: unknown): void {
    const kind = (actors as { readonly definition?: unknown } | undefined)?.definition
    const { name } = this.#silo.kind
    if (!(kind instanceof ActorKind))
      throw invalidArgument('actors', actors, 'the result of althing.actors.open()')
    if (kind.name === name) return this.tell(id, method, input)
    checkedName('id', id)
    kind.assertInput(method, input)
    const from = `${name}\t${this.id}`
    const record: MailRecord = { id, method, input, isRetried: true, from, ...this.#traceFields() }
    this.#addEffect('send', kind.name, record, {})
  }

  addJob(queue: ActorTarget, data: unknown, settings: ActorJobSettings = {}): void {
    assertKnownOptions(settings, ['id', 'key', 'delay', 'onEnd'])
    if (settings.delay !== undefined) durationArgument('delay', settings.delay)
    this.#start('job', queue?.name, data, settings)
  }

  startWorkflow(workflow: ActorTarget, input: unknown, settings: ActorWorkflowSettings = {}): void {
    assertKnownOptions(settings, ['id', 'key', 'delay', 'at', 'priority', 'timeout', 'onEnd'])
    if (settings.timeout !== undefined) durationArgument('timeout', settings.timeout, 1)
    checkedPriority(settings.priority)
    const { notBeforeMs } = startTimeOf(settings, this.#silo.world.clock.wallMs())
    const stored = { ...settings, delay: undefined, at: notBeforeMs }
    this.#start('workflow', workflow?.name, input, stored)
  }

  publish(topic: ActorTarget, data: unknown, settings: ActorMessageSettings = {}): void {
    assertKnownOptions(settings, ['key', 'headers'])
    const { key = this.id, headers } = settings
    if (typeof key !== 'string') throw invalidArgument('key', key, 'a string')
    if (Object.values(headers ?? {}).some((value) => typeof value !== 'string'))
      throw invalidArgument('headers', headers, 'an object of strings')
    this.#addEffect('publish', topic?.name, data, { key, headers })
  }

  destroy(): void {
    if (this.#mode === 'destroyed') return
    const { keys, prefix, parts } = this.#silo.kind
    const { id, partition } = this.#actor
    const write = this.#change("the actor's deletion")
    const draft = Turn.draft(this)
    for (const part of [...parts.keys(), ...(this.#silo.view.schema?.parts ?? [])])
      write.put(byteStringFromText(`${prefix}${part}/${id}`), undefined)
    write.put(keys.of('ids', partition.index, id), undefined)
    write.clear(prefixRange(draft.key('')))
    write.clear(prefixRange(keys.of('dead', partition.index, `${id}\t`)))
    draft.pending.clear()
    StoredTimers.of(draft).clear()
    this.#state = this.#silo.kind.initialState()
    this.#mode = 'destroyed'
  }

  /** Adds a job or a workflow start to the outbox. With `onEnd`, it also tracks the work until it ends. */
  #start(
    type: 'job' | 'workflow',
    name: string,
    input: unknown,
    { onEnd, ...settings }: ActorJobSettings,
  ): void {
    const { kind, world } = this.#silo
    if (settings.id !== undefined) checkedName('id', settings.id)
    if (settings.key !== undefined) checkedName('key', settings.key)
    const atMs = settings.delay === undefined ? undefined : world.clock.wallMs()
    if (onEnd === undefined) return void this.#addEffect(type, name, input, settings, { atMs })
    kind.assertMethod(onEnd, 'onEnd')
    kind.ownedPort(type, name)
    const start = this.#addEffect(type, name, input, settings, { atMs, onEnd: { method: onEnd } })
    addWork(Turn.draft(this), start, { kind: type, name, id: settings.id ?? start })
  }

  /** Stores a job, workflow start, message or tell to another type in the outbox. Returns the effect's id. */
  #addEffect(
    type: EffectRecord['type'],
    target: string,
    input: unknown,
    settings: object,
    fields?: Partial<EffectRecord>,
  ): string {
    const silo = this.#silo
    if (type !== 'send') silo.kind.target(type, target)
    checkLoss('input', input)
    const traceparent = this.#traceFields()?.traceparent
    const record: EffectRecord = { id: this.id, type, target, input, settings, traceparent, ...fields }
    const what = `the message to '${target}'`
    const hasHeader = type === 'job' || type === 'publish'
    const maxValueBytes = silo.limits.valueBytesMax - (hasHeader ? headerRoom : 0)
    const value = checkedValue(what, messageJson('input', record), { valueBytesMax: maxValueBytes })
    const order = silo.nextOrder(this.#actor)
    this.#openWrite(what).put(silo.kind.keys.of('outbox', this.#actor.partition.index, order), value)
    return order
  }

  #traceFields(): Pick<MailRecord, 'traceparent' | 'hops'> | undefined {
    const traceparent = this.#hops < maxTracedHops ? currentTraceparent() : undefined
    return traceparent === undefined ? undefined : { traceparent, hops: this.#hops + 1 }
  }

  /** Like `#open`, for the actor's own data, which cannot change after `destroy`. */
  #change(what: string): Write {
    if (this.#mode === 'destroyed') throw refusal('closed', `${what} cannot be stored after self.destroy()`)
    return this.#openWrite(what)
  }

  #openWrite(what: string): Write {
    if (this.#lost?.fired !== undefined) throw this.#lost.fired.reason
    if (this.#isOver)
      throw refusal(
        'closed',
        `${what} cannot be stored, because this method of the actor '${this.id}' has already returned; is an await missing?`,
      )
    if (this.#mode === 'reading')
      throw refusal(
        'invalid-argument',
        `${what} cannot be stored, because this method is listed in 'readOnly'`,
      )
    this.#write ??= new Write(this.#actor)
    return this.#write
  }
}

/** Freezes the value, and returns its JSON. */
function fieldJson(part: string, value: unknown): string {
  try {
    if (freezeIfPlain(value)) return JSON.stringify(value)
  } catch {
    // The slow path reports a getter that throws, or a text that is too long.
  }
  return unchangedJson(part, frozenJson(part, value), valueDialects.internal)
}
