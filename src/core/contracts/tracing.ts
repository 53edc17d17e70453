import { AsyncLocalStorage } from 'node:async_hooks'
import { channel } from 'node:diagnostics_channel'
import type { TraceContext } from './trace-context.ts'

/** Name of the diagnostics channel on which every block publishes its operations: each {@link TracedOperation} when it starts, and again when it has ended. */
export const operationsChannel = 'althing.operations'

/** The attribute by which an operation says how many bytes it moves. Nodes count them. */
export const bytesAttribute = 'althing.bytes'

export type AttributeValue = string | number | boolean

/** In OpenTelemetry's words: `server` and `consumer` were asked from outside, `client` and `producer` ask others. */
export type OperationKind = 'internal' | 'server' | 'client' | 'producer' | 'consumer'

/** What is said of an operation at its start. */
export interface OperationDetails {
  /** `althing.BLOCK.METHOD`: `althing.locks.acquire`. */
  readonly name: string
  /** What it is about: the name of the lock, the key of the store. */
  readonly subject?: string | undefined
  /** Default `'internal'`. */
  readonly kind?: OperationKind
  /** The operation elsewhere that asked for this one. */
  readonly remote?: TraceContext | undefined
  /** Operations that led to this one without waiting for it: who added the job. */
  readonly links?: readonly TraceContext[]
  /** The operation in whose course this one begins. Default: the one under way here; none for `server` and `consumer`. */
  readonly cause?: TracedOperation | undefined
  readonly attributes?: Readonly<Record<string, AttributeValue>>
  /** It began so many milliseconds ago, as a job that waited. */
  readonly earlierMs?: number
}

/** One call of a method of a block, or something else that takes time. The same object is published at its start and at its end. */
export interface TracedOperation extends OperationDetails {
  readonly subject: string | undefined
  readonly cause: TracedOperation | undefined
  /** `undefined` until it has ended. */
  readonly outcome: 'succeeded' | 'failed' | undefined
  /** What it failed with. */
  readonly error: unknown
  /** More about it, by the names of OpenTelemetry's conventions. Grows while it goes on. */
  readonly attributes: Readonly<Record<string, AttributeValue>>
  /** Its place in a trace, which goes along with what it asks of others. Whoever traces sets it at the start. */
  context?: TraceContext
  /** Set by who traces, to have something of its own around the work. */
  around?: (work: () => unknown) => unknown
}

type Method = (this: unknown, ...args: unknown[]) => unknown

const published = channel(operationsChannel)
const current = new AsyncLocalStorage<Operation>()
const mark = Symbol('traced')
const noAttributes: Readonly<Record<string, AttributeValue>> = {}
const noLinks: readonly TraceContext[] = []

/** An operation under way. */
class Operation implements TracedOperation {
  /** May become more exact while it goes on. */
  name: string
  readonly subject: string | undefined
  readonly kind: OperationKind
  readonly remote: TraceContext | undefined
  readonly links: readonly TraceContext[]
  readonly earlierMs: number
  readonly cause: TracedOperation | undefined
  outcome: TracedOperation['outcome']
  error: unknown
  attributes: Readonly<Record<string, AttributeValue>>
  context?: TraceContext
  around?: TracedOperation['around'] & object

  constructor(details: OperationDetails) {
    const { name, subject, kind = 'internal', remote, links = noLinks, attributes = noAttributes } = details
    this.name = name
    this.subject = subject
    this.kind = kind
    this.remote = remote
    this.links = links
    this.earlierMs = details.earlierMs ?? 0
    this.attributes = attributes
    // Those that were asked from outside have their cause there.
    const isAsked = kind === 'server' || kind === 'consumer'
    this.cause = details.cause ?? (isAsked ? undefined : current.getStore())
    published.publish(this)
  }

  /** What begins in the course of `work` has this one as its cause. */
  run<T>(work: () => T): T {
    const { around } = this
    return current.run(this, around === undefined ? work : () => around(work) as T)
  }

  set(attributes: Readonly<Record<string, AttributeValue>>): void {
    // Spreads cost ten times as much here on Node.js 20.
    this.attributes = Object.assign({}, this.attributes, attributes)
  }

  /** To an attribute that is a number: of several waits, the sum. */
  add(name: string, by: number): void {
    this.set({ [name]: Number(this.attributes[name] ?? 0) + by })
  }

  /** The first time counts. */
  end(outcome: 'succeeded' | 'failed', error?: unknown): void {
    if (this.outcome !== undefined) return
    this.outcome = outcome
    this.error = error
    published.publish(this)
  }
}

export type { Operation }

/** Whether somebody listens. */
export function isTraced(): boolean {
  return published.hasSubscribers
}

/** For what is no single call: the caller ends it. `undefined` while nobody listens. */
export function beginOperation(details: OperationDetails): Operation | undefined {
  return published.hasSubscribers ? new Operation(details) : undefined
}

/** Does the work as an operation of its own. The caller gets what the work returned, not a promise made of it: the order of things is the same whether somebody listens or not. */
export function traceOperation<T>(details: OperationDetails, work: () => T): T {
  const operation = beginOperation(details)
  if (operation === undefined) return work()
  try {
    const result = operation.run(work)
    if (result instanceof Promise) {
      result.then(
        () => operation.end('succeeded'),
        (error: unknown) => operation.end('failed', error),
      )
    } else operation.end('succeeded')
    return result
  } catch (error) {
    operation.end('failed', error)
    throw error
  }
}

/** Says more about the operation that is under way. Costs next to nothing while nobody listens. */
export function annotate(attributes: Readonly<Record<string, AttributeValue>>): void {
  current.getStore()?.set(attributes)
}

export function currentOperation(): Operation | undefined {
  return current.getStore()
}

/** The place in its trace of what is under way, to be sent along with what it asks of others. */
export function currentTrace(): TraceContext | undefined {
  return current.getStore()?.context
}

/**
 * Publishes each call of the methods of `type` that are its own, not inherited, on {@link operationsChannel}. While nobody listens a call costs one look at the
 * channel. Idempotent.
 */
export function traceMethods(block: string, type: { readonly prototype: object }): void {
  const { prototype } = type
  if (Object.hasOwn(prototype, mark)) return
  Object.defineProperty(prototype, mark, { value: true })
  for (const [method, property] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
    const call: unknown = property.value
    if (method === 'constructor' || typeof call !== 'function') continue
    const value = traced(`althing.${block}.${method}`, call as Method)
    Object.defineProperty(prototype, method, { ...property, value })
  }
}

/** Methods by which others get something to do. */
const producers: ReadonlySet<string> = new Set([
  'althing.queues.add',
  'althing.queues.addMany',
  'althing.bus.publish',
  'althing.bus.request',
  'althing.topics.publish',
  'althing.topics.publishMany',
])

function traced(name: string, call: Method): Method {
  const kind = producers.has(name) ? 'producer' : 'internal'
  return function (...args) {
    if (!published.hasSubscribers) return call.apply(this, args)
    const subject = subjectOf(this) ?? subjectOf(args[0])
    return traceOperation({ name, subject, kind }, () => call.apply(this, args))
  }
}

/** What was handed out knows its name. Otherwise the name comes first among the arguments: by itself, in a list or in an object. */
function subjectOf(value: unknown): string | undefined {
  if (typeof value === 'string') return value
  if (typeof value !== 'object' || value === null) return undefined
  if (Array.isArray(value))
    return value.every((each) => typeof each === 'string') ? value.join(', ') : undefined
  const { name, names, election, service, path } = value as Readonly<Record<string, unknown>>
  return subjectOf(name ?? names ?? election ?? service ?? path)
}
