import type { Duration } from '../../core/base/duration.ts'
import { checkFunction, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { Topic } from '../topics/topic.ts'
import type { Graph, OperatorNode, Path, Step } from './graph.ts'
import { asyncMap, type AsyncChange } from './operators/async-map.ts'
import { distinct, ownOperator, runningAggregate } from './operators/by-key.ts'
import { IntervalJoin, OuterJoin } from './operators/interval-join.ts'
import { tableJoin } from './operators/table-join.ts'
import { windowNode } from './operators/window-node.ts'
import { copyOf } from './state/value-codec.ts'
import { notAsync, checkedKey, withData } from './stream-event.ts'
import { checkStreamName, sourceSettings, spanMs } from './stream-options.ts'
import type {
  Aggregate,
  AsyncMapOptions,
  EventInfo,
  Processor,
  SourceOptions,
  StateOptions,
  WindowResult,
  WindowShape,
} from './stream-types.ts'

/** The starting point of a pipeline. `streams.run` passes it to your function. */
export class Flow {
  readonly #graph: Graph

  constructor(graph: Graph) {
    this.#graph = graph
  }

  /** Reads a topic as a stream. Throws `invalid-argument` if called twice for a topic; reuse the stream instead. */
  from<Data>(topic: Topic<Data>, options: SourceOptions<Data> = {}): Stream<Data> {
    const origin = { topic, settings: sourceSettings(options as SourceOptions<unknown>) }
    return new Stream(this.#graph, [{ origin, steps: [], isPartitioned: true }])
  }
}

/** A stream of events, which can feed several operators. Functions can rerun after a crash, so avoid side effects. */
export class Stream<Data> {
  protected readonly graph: Graph
  /** One for each stream of a union. */
  protected readonly paths: readonly Path[]

  constructor(graph: Graph, paths: readonly Path[]) {
    this.graph = graph
    this.paths = paths
  }

  /** Transforms each event with a synchronous function. */
  map<Out>(change: (data: Data, event: EventInfo) => Out): Stream<Out> {
    checkFunction('map', change)
    return this.#then(
      (next) => (event) => next(withData(event, notAsync('map', change(event.data as Data, event)))),
    )
  }

  /** Transforms events with an async function, several at a time, and preserves their order. */
  mapAsync<Out>(
    change: (data: Data, event: EventInfo & { readonly signal: AbortSignal }) => Out | PromiseLike<Out>,
    options: AsyncMapOptions = {},
  ): Stream<Out> {
    checkFunction('mapAsync', change)
    const step = asyncMap(change as AsyncChange, options)
    // Copy each result, since its operator may change it in place while it waits for its call.
    const copy: Step = (next) => (event) => next(withData(event, copyOf(event.data)))
    const paths = this.paths.map((path) => ({
      ...path,
      steps: 'operator' in path.origin ? [copy, ...path.steps, step] : [...path.steps, step],
    }))
    return new Stream(this.graph, paths)
  }

  /** Transforms each event into zero or more events. */
  flatMap<Out>(expand: (data: Data, event: EventInfo) => Iterable<Out>): Stream<Out> {
    checkFunction('flatMap', expand)
    return this.#then((next) => (event) => {
      for (const data of notAsync('flatMap', expand(event.data as Data, event))) next(withData(event, data))
    })
  }

  /** Merges this stream with others of the same job. Events keep their keys and times. */
  union<Other = Data>(...others: readonly Stream<Other>[]): Stream<Data | Other> {
    for (const other of others)
      if (!(other instanceof Stream) || other.graph !== this.graph)
        throw invalidArgument('the other stream of union', other, 'a stream of this job')
    return new Stream(this.graph, [...this.paths, ...others.flatMap(({ paths }) => paths)])
  }

  /** Keeps the events for which the predicate returns a truthy value. */
  filter<Kept extends Data>(isKept: (data: Data, event: EventInfo) => data is Kept): Stream<Kept>
  /** Keeps the events for which the predicate returns a truthy value. */
  filter(isKept: (data: Data, event: EventInfo) => unknown): Stream<Data>
  filter(isKept: (data: Data, event: EventInfo) => unknown): Stream<Data> {
    checkFunction('filter', isKept)
    return this.#then((next) => (event) => {
      if (notAsync('filter', isKept(event.data as Data, event))) next(event)
    })
  }

  /**
   * Groups events by key, for stateful operators. With a function, events are repartitioned through an internal
   * topic. Without one they keep their keys, which avoids that step if the source topic is partitioned by key.
   */
  keyBy(keyOf?: (data: Data, event: EventInfo) => string | number): KeyedStream<Data> {
    if (keyOf !== undefined) checkFunction('keyBy', keyOf)
    const step: Step = (next) => (event) => {
      const { data, timeMs, clockMs, origin } = event
      if (keyOf !== undefined)
        return next({ key: checkedKey('the key', keyOf(data as Data, event)), data, timeMs, clockMs, origin })
      checkedKey('the key of the message', event.key)
      next(event)
    }
    const paths = this.paths.map(({ origin, steps, isPartitioned }) => ({
      origin,
      steps: [...steps, step],
      isPartitioned: isPartitioned && keyOf === undefined,
    }))
    return new KeyedStream(this.graph, paths)
  }

  /** Publishes each event to a topic under its key, with the job's `delivery` guarantee. */
  to(topic: { readonly name: string; publish: (data: Data) => Promise<unknown> }): void {
    for (const path of this.paths) this.graph.sinks.push({ path, topic })
  }

  #then<Out>(step: Step): Stream<Out> {
    return new Stream(
      this.graph,
      this.paths.map((path) => ({ ...path, steps: [...path.steps, step] })),
    )
  }
}

/** The output stream of an operator, with a side stream for late events. */
export class Results<Data, Late> extends Stream<Data> {
  /** Events that arrived too late for the operator. If unused, they are counted, logged and dropped. */
  readonly late: Stream<Late>

  constructor(graph: Graph, operator: OperatorNode) {
    super(graph, [{ origin: { operator, port: 'results' }, steps: [], isPartitioned: false }])
    this.late = new Stream(graph, [{ origin: { operator, port: 'late' }, steps: [], isPartitioned: false }])
  }
}

/** A stream grouped by key. Each stateful operator needs a unique name, which identifies its saved state. */
export class KeyedStream<Data> extends Stream<Data> {
  /**
   * Aggregates each key's events per window, and emits a result when the watermark reaches the window's end.
   *
   * @example
   * ```ts
   * import { aggregates } from 'althing/streams'
   *
   * await althing.streams.run('page-views', (flow) =>
   *   flow
   *     .from(althing.topics.open<{ page: string }>('clicks'))
   *     .keyBy((click) => click.page)
   *     .window('views', { size: '1m' }, aggregates.count())
   *     .to(althing.topics.open('views-per-minute')),
   * )
   * ```
   */
  window<Total, Result = Total>(
    name: string,
    shape: WindowShape,
    aggregate: Aggregate<Data, Total, Result>,
  ): Results<WindowResult<Result>, Data> {
    checkAggregate(aggregate)
    return this.#operator(name, windowNode(shape, aggregate))
  }

  /** Emits the key's running total after each event, including late ones. */
  aggregate<Total, Result = Total>(
    name: string,
    aggregate: Aggregate<Data, Total, Result>,
    options: StateOptions = {},
  ): Stream<Result> {
    checkAggregate(aggregate)
    assertKnownOptions(options, ['ttl'])
    const ttlMs = ttlMsOf(options)
    return this.#operator(name, {
      shape: { kind: 'aggregate' },
      create: (parts) => runningAggregate(parts, aggregate, ttlMs),
    })
  }

  /** Deduplicates by key: keeps the first event, and drops others less than `within` from it in event time. */
  distinct(name: string, options: { readonly within: Duration }): Results<Data, Data> {
    const withinMs = withinMsOf(options, 1)
    return this.#operator(name, { shape: { kind: 'distinct' }, create: (parts) => distinct(parts, withinMs) })
  }

  /** Runs a custom operator with per-key state and event-time timers. It also receives late events. */
  process<State, Out>(name: string, processor: Processor<Data, State, Out>): Stream<Out> {
    assertKnownOptions(processor, ['onEvent', 'onTimer', 'ttl'])
    checkFunction('onEvent', processor.onEvent?.bind?.(processor))
    const ttlMs = ttlMsOf(processor)
    return this.#operator(name, {
      shape: { kind: 'process' },
      create: (parts) => ownOperator(parts, processor, ttlMs),
    })
  }

  /** Inner join: emits a result for each pair of events with the same key, at most `within` apart. */
  join<Other, Out>(
    name: string,
    other: KeyedStream<Other>,
    options: { readonly within: Duration },
    combine: (data: Data, other: Other) => Out,
  ): Results<Out, Data | Other> {
    return this.#join(name, other, options, combine)
  }

  /** Like {@link join}, but also emits this stream's unmatched events once `within` has passed. */
  leftJoin<Other, Out>(
    name: string,
    other: KeyedStream<Other>,
    options: { readonly within: Duration },
    combine: (data: Data, other: Other | undefined) => Out,
  ): Results<Out, Data | Other> {
    return this.#join(name, other, options, combine, 'left')
  }

  /** Like {@link join}, but also emits the other stream's unmatched events once `within` has passed. */
  rightJoin<Other, Out>(
    name: string,
    other: KeyedStream<Other>,
    options: { readonly within: Duration },
    combine: (data: Data | undefined, other: Other) => Out,
  ): Results<Out, Data | Other> {
    return this.#join(name, other, options, combine, 'right')
  }

  /** Like {@link join}, but also emits both streams' unmatched events once `within` has passed. */
  fullJoin<Other, Out>(
    name: string,
    other: KeyedStream<Other>,
    options: { readonly within: Duration },
    combine: (data: Data | undefined, other: Other | undefined) => Out,
  ): Results<Out, Data | Other> {
    return this.#join(name, other, options, combine, 'full')
  }

  /**
   * Enriches each event with a row from a second stream that acts as a table: the latest row for the event's
   * key, as of the event's time. A table event without data deletes its row.
   */
  lookup<Row, Out>(
    name: string,
    table: KeyedStream<Row>,
    combine: (data: Data, row: Row | undefined) => Out,
  ): Results<Out, Data> {
    checkFunction('combine', combine)
    return this.#operator(
      name,
      { shape: { kind: 'lookup' }, create: (parts) => tableJoin(parts, combine) },
      table,
    )
  }

  #join<Other, Out>(
    name: string,
    other: KeyedStream<Other>,
    options: { readonly within: Duration },
    combine: (data: never, other: never) => Out,
    outer?: 'left' | 'right' | 'full',
  ): Results<Out, Data | Other> {
    const shape = { kind: 'join', withinMs: withinMsOf(options, 0), ...(outer && { outer }) } as const
    checkFunction('combine', combine)
    return this.#operator(
      name,
      { shape, create: (parts) => new (outer === undefined ? IntervalJoin : OuterJoin)(parts, combine) },
      other,
    )
  }

  #operator<Out, Late>(
    name: string,
    node: Omit<OperatorNode, 'name' | 'inputs'>,
    ...others: readonly KeyedStream<unknown>[]
  ): Results<Out, Late> {
    const { graph } = this
    checkStreamName('name', name)
    if (graph.operators.some((each) => each.name === name))
      throw refusal('invalid-argument', `two operators are named '${name}'; each needs a name of its own`)
    if (!others.every((other) => other instanceof KeyedStream && other.graph === graph))
      throw refusal(
        'invalid-argument',
        `the other stream of '${name}' must belong to this job, and end with keyBy()`,
      )
    const sides = [this.paths, ...others.map(({ paths }) => paths)]
    const inputs = sides.flatMap((paths, side) => paths.map((path) => ({ ...path, side })))
    const operator = { ...node, name, inputs }
    graph.operators.push(operator)
    return new Results(graph, operator)
  }
}

function checkAggregate(aggregate: Pick<Aggregate<never, never>, never>): void {
  const { initial, add } = (aggregate ?? {}) as Record<string, unknown>
  if (typeof initial === 'function' && typeof add === 'function') return
  const expected = 'an object with the functions initial and add, such as aggregates.count()'
  throw invalidArgument('aggregate', aggregate, expected)
}

function ttlMsOf({ ttl }: StateOptions): number | undefined {
  return ttl === undefined ? undefined : spanMs('ttl', ttl)
}

function withinMsOf(options: { readonly within: Duration }, min: number): number {
  assertKnownOptions(options, ['within'])
  return spanMs('within', options.within, min)
}
