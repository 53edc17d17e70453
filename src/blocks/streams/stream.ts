import type { Duration } from '../../core/base/duration.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { Topic } from '../topics/topic.ts'
import type { Graph, OperatorNode, Path, Step } from './graph.ts'
import { intervalJoin, tableJoin } from './operators/joins.ts'
import { distinct, ownOperator, runningAggregate } from './operators/by-key.ts'
import { sessionWindows, slidingWindows } from './operators/windows.ts'
import { atOnce, checkedKey } from './stream-event.ts'
import { checkFunction, checkStreamName, sourceSettings, spanMs } from './stream-options.ts'
import type {
  Aggregate,
  EventInfo,
  Processor,
  SourceOptions,
  StateOptions,
  WindowResult,
  WindowShape,
} from './stream-types.ts'

/** An event is in so many sliding windows at most. */
const overlapMax = 1_000

/** Where a pipeline begins. */
export class Flow {
  readonly #graph: Graph

  constructor(graph: Graph) {
    this.#graph = graph
  }

  from<Data>(topic: Topic<Data>, options: SourceOptions<Data> = {}): Stream<Data> {
    const origin = { topic, settings: sourceSettings(options as SourceOptions<unknown>) }
    return new Stream(this.#graph, { origin, steps: [], isPartitioned: true })
  }
}

/** Events. A stream can be used more than once. Its functions run again after a crash, so they should have no other effects. */
export class Stream<Data> {
  protected readonly graph: Graph
  protected readonly path: Path

  constructor(graph: Graph, path: Path) {
    this.graph = graph
    this.path = path
  }

  map<Out>(change: (data: Data, event: EventInfo) => Out): Stream<Out> {
    checkFunction('map', change)
    return this.#then((next) => (event) => {
      const { key, timeMs, clockMs } = event
      next({ key, timeMs, clockMs, data: atOnce('map', change(event.data as Data, event)) })
    })
  }

  flatMap<Out>(expand: (data: Data, event: EventInfo) => Iterable<Out>): Stream<Out> {
    checkFunction('flatMap', expand)
    return this.#then((next) => (event) => {
      const { key, timeMs, clockMs } = event
      for (const data of atOnce('flatMap', expand(event.data as Data, event)))
        next({ key, timeMs, clockMs, data })
    })
  }

  filter<Kept extends Data>(isKept: (data: Data, event: EventInfo) => data is Kept): Stream<Kept>
  filter(isKept: (data: Data, event: EventInfo) => unknown): Stream<Data>
  filter(isKept: (data: Data, event: EventInfo) => unknown): Stream<Data> {
    checkFunction('filter', isKept)
    return this.#then((next) => (event) => {
      if (atOnce('filter', isKept(event.data as Data, event))) next(event)
    })
  }

  /**
   * Brings the events of a key together. Without a function each keeps its key. That saves a trip through a topic where the events come straight from one that is partitioned
   * by the keys of its messages.
   */
  keyBy(keyOf?: (data: Data, event: EventInfo) => string | number): KeyedStream<Data> {
    if (keyOf !== undefined) checkFunction('keyBy', keyOf)
    const { origin, steps, isPartitioned } = this.path
    const step: Step = (next) => (event) => {
      const { data, timeMs, clockMs } = event
      if (keyOf !== undefined)
        return next({ key: checkedKey('the key', keyOf(data as Data, event)), data, timeMs, clockMs })
      checkedKey('the key of the message', event.key)
      next(event)
    }
    const path = { origin, steps: [...steps, step], isPartitioned: isPartitioned && keyOf === undefined }
    return new KeyedStream(this.graph, path)
  }

  /** Publishes each event under its key, exactly once. */
  to(topic: { readonly name: string; publish: (data: Data) => Promise<unknown> }): void {
    this.graph.sinks.push({ path: this.path, topic })
  }

  #then<Out>(step: Step): Stream<Out> {
    return new Stream(this.graph, { ...this.path, steps: [...this.path.steps, step] })
  }
}

/** What an operator puts out. */
export class Results<Data, Late> extends Stream<Data> {
  /** The events that came too late for it. Unless you use them, they are counted and dropped. */
  readonly late: Stream<Late>

  constructor(graph: Graph, operator: OperatorNode) {
    super(graph, { origin: { operator, port: 'results' }, steps: [], isPartitioned: false })
    this.late = new Stream(graph, { origin: { operator, port: 'late' }, steps: [], isPartitioned: false })
  }
}

/** Events with keys. Each operator has a name, which its state is kept under. */
export class KeyedStream<Data> extends Stream<Data> {
  /** One result for each key and window, once the watermark has reached the window's end. */
  window<Total, Result = Total>(
    name: string,
    shape: WindowShape,
    aggregate: Aggregate<Data, Total, Result>,
  ): Results<WindowResult<Result>, Data> {
    checkAggregate(aggregate)
    assertKnownOptions(
      shape,
      typeof shape === 'object' && shape !== null && 'gap' in shape ? ['gap'] : ['size', 'every'],
    )
    if ('gap' in shape) {
      const gapMs = spanMs('gap', shape.gap)
      checkFunction('aggregate.merge', aggregate.merge?.bind(aggregate))
      return this.#operator(name, { kind: 'session', gapMs }, (parts) =>
        sessionWindows(parts, gapMs, aggregate),
      )
    }
    const sizeMs = spanMs('size', shape.size)
    const everyMs = spanMs('every', shape.every ?? sizeMs)
    if (everyMs > sizeMs || sizeMs > overlapMax * everyMs)
      throw invalidArgument('every', shape.every, `at most the size, and at least 1/${overlapMax} of it`)
    const sliding = { sizeMs, everyMs }
    return this.#operator(name, { kind: 'window', ...sliding }, (parts) =>
      slidingWindows(parts, sliding, aggregate),
    )
  }

  /** The result so far, after each event. Late events count too. */
  aggregate<Total, Result = Total>(
    name: string,
    aggregate: Aggregate<Data, Total, Result>,
    options: StateOptions = {},
  ): Stream<Result> {
    checkAggregate(aggregate)
    assertKnownOptions(options, ['ttl'])
    const ttlMs = ttlMsOf(options)
    return this.#operator(name, { kind: 'aggregate' }, (parts) => runningAggregate(parts, aggregate, ttlMs))
  }

  /** Lets the first event of a key pass, and drops the others until `within` after its time. */
  distinct(name: string, options: { readonly within: Duration }): Results<Data, Data> {
    const withinMs = withinMsOf(options, 1)
    return this.#operator(name, { kind: 'distinct' }, (parts) => distinct(parts, withinMs))
  }

  /** An operator of your own, with state for each key and timers in event time. It gets late events too. */
  process<State, Out>(name: string, processor: Processor<Data, State, Out>): Stream<Out> {
    assertKnownOptions(processor, ['onEvent', 'onTimer', 'ttl'])
    checkFunction('onEvent', processor.onEvent?.bind?.(processor))
    const ttlMs = ttlMsOf(processor)
    return this.#operator(name, { kind: 'process' }, (parts) => ownOperator(parts, processor, ttlMs))
  }

  /** One result for each pair of events that have the same key, and times at most `within` apart. */
  join<Other, Out>(
    name: string,
    other: KeyedStream<Other>,
    options: { readonly within: Duration },
    combine: (data: Data, other: Other) => Out,
  ): Results<Out, Data | Other> {
    const withinMs = withinMsOf(options, 0)
    checkFunction('combine', combine)
    return this.#operator(
      name,
      { kind: 'join', withinMs },
      (parts) => intervalJoin(parts, withinMs, combine),
      other,
    )
  }

  /** Joins each event with the row that its key had in the table at the event's time. An event of the table without data deletes the row. */
  lookup<Row, Out>(
    name: string,
    table: KeyedStream<Row>,
    combine: (data: Data, row: Row | undefined) => Out,
  ): Results<Out, Data> {
    checkFunction('combine', combine)
    return this.#operator(name, { kind: 'lookup' }, (parts) => tableJoin(parts, combine), table)
  }

  #operator<Out, Late>(
    name: string,
    shape: OperatorNode['shape'],
    create: OperatorNode['create'],
    ...others: readonly KeyedStream<unknown>[]
  ): Results<Out, Late> {
    const { graph } = this
    checkStreamName('name', name)
    if (graph.operators.some((each) => each.name === name))
      throw refusal('invalid-argument', `two operators are named '${name}'; each needs a name of its own`)
    if (!others.every((other) => other instanceof KeyedStream && other.graph === graph))
      throw refusal(
        'invalid-argument',
        `the other stream of '${name}' must be of this job, and end with keyBy()`,
      )
    const operator = { name, shape, create, inputs: [this.path, ...others.map(({ path }) => path)] }
    graph.operators.push(operator)
    return new Results(graph, operator)
  }
}

function checkAggregate(aggregate: Pick<Aggregate<never, never>, never>): void {
  const { initial, add } = (aggregate ?? {}) as Record<string, unknown>
  if (typeof initial !== 'function' || typeof add !== 'function')
    throw invalidArgument(
      'aggregate',
      aggregate,
      'an object with the functions initial and add, such as aggregates.count()',
    )
}

function ttlMsOf({ ttl }: StateOptions): number | undefined {
  return ttl === undefined ? undefined : spanMs('ttl', ttl)
}

function withinMsOf(options: { readonly within: Duration }, min: number): number {
  assertKnownOptions(options, ['within'])
  return spanMs('within', options.within, min)
}
