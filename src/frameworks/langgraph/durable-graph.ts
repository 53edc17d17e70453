import { IterableReadableStream } from '@langchain/core/utils/stream'
import { isCommand } from '@langchain/langgraph'
import type { Althing } from '../../blocks/althing.ts'
import type { LiveStream } from '../../blocks/bus/live/live-stream.ts'
import type { Budget } from '../../blocks/resilience/budgets/budget.ts'
import type { Workflow } from '../../blocks/workflows/api/workflow.ts'
import type { WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import type { WorkflowOptions } from '../../blocks/workflows/engine/workflow-options.ts'
import type { Duration } from '../../core/base/duration.ts'
import { checkedName } from '../../core/block/names.ts'
import { ifError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { thrownBy } from '../agents/tool-step.ts'
import { AlthingSaver } from './althing-saver.ts'
import { type InvokableTool, storable, wrapToolNodes } from './durable-tools.ts'
import {
  type AnyGraph,
  chunkSerializer,
  type Config,
  type Outcome,
  type Request,
  runGraph,
} from './run-graph.ts'
import type { Threads } from './threads.ts'

/** A compiled graph, or an `entrypoint`. */
export type Graph = InvokableTool & Record<'stream', unknown> & { readonly checkpointer?: unknown }
type InputOf<Of extends Graph> = Parameters<Of['invoke']>[0]
type ConfigOf<Of extends Graph> = Parameters<Of['invoke']>[1]

/** Options for {@link durableGraph}: those of its workflow. */
export interface DurableGraphOptions
  extends Omit<WorkflowOptions, 'perKey' | 'output' | 'childTimeout' | 'stepTimeout'> {
  /** The time limit for each attempt at the whole graph. Default: none. */
  readonly stepTimeout?: Duration
  /** Pass false in a process that only starts and reads runs, such as a serverless function. Default true. */
  readonly worker?: boolean
  /** Each call of a chat model waits for its share of this budget. Default: none. */
  readonly budget?: Budget
}

/** A graph whose runs go on in another process after a crash. Each is a run of a workflow, keyed by its `thread_id`. */
export interface DurableGraph<Of extends Graph> {
  /** Like the graph's `invoke`. A `signal` ends only the wait. Calls with the same `runId` share one run. */
  readonly invoke: Of['invoke']
  /** Like the graph's `stream`. The run goes on if you stop reading. */
  readonly stream: Of['stream']
  /** Stores a run without waiting for it. With a `streamMode`, it writes to {@link output} and has no result. */
  start(input: InputOf<Of>, config: ConfigOf<Of>): Promise<{ readonly id: string }>
  /** Waits for a run, and returns what `invoke` would. */
  result(id: string, options?: { readonly signal?: AbortSignal }): ReturnType<Of['invoke']>
  /** Yields a run's chunks from their start, in any process. It throws the run's error. */
  follow(id: string, options?: { readonly signal?: AbortSignal }): AsyncIterable<unknown>
  /** A run's chunks in LangChain's JSON form, to serve as server-sent events. */
  output(id: string): LiveStream<unknown>
  /** Stops a thread's runs, and deletes them, their streams and all its checkpoints. */
  erase(threadId: string): Promise<void>
  /** The workflow, for `status`, `terminate` and `resume`. */
  readonly runs: Workflow
}

const configNames = [
  ...['configurable', 'context', 'metadata', 'tags', 'runName', 'recursionLimit', 'maxConcurrency'],
  ...['streamMode', 'subgraphs', 'outputKeys', 'interruptBefore', 'interruptAfter', 'runId', 'signal'],
]

/**
 * Runs a compiled graph durably, and makes this process one of its workers. Its checkpointer must be an `AlthingSaver`.
 *
 * @example
 * ```ts
 * import { MessagesAnnotation, StateGraph } from '@langchain/langgraph'
 * import { AlthingSaver, durableGraph } from 'althing/langgraph'
 * const builder = new StateGraph(MessagesAnnotation).addNode('idle', () => ({})).addEdge('__start__', 'idle')
 * const chat = durableGraph(althing, 'chat', builder.compile({ checkpointer: new AlthingSaver(althing) }))
 * await chat.invoke({ messages: ['Hello'] }, { configurable: { thread_id: 'ada' } })
 * ```
 */
export function durableGraph<Of extends Graph>(
  althing: Pick<Althing, 'workflows' | 'bus'>,
  name: string,
  graph: Of,
  options: DurableGraphOptions = {},
): DurableGraph<Of> {
  if (althing?.workflows === undefined)
    throw invalidArgument('althing', typeof althing, 'the result of open()')
  const threads = AlthingSaver.threadsOf(graph?.checkpointer)
  if (threads === undefined)
    throw invalidArgument('graph', typeof graph, 'a graph that was compiled with an AlthingSaver')
  for (const field of ['perKey', 'output'])
    if (field in options) throw invalidArgument(field, 'a value', 'left out')
  const runs = new GraphRuns(althing, name, graph as unknown as AnyGraph, threads, options)
  return runs as unknown as DurableGraph<Of>
}

class GraphRuns {
  readonly runs: Workflow<Request, Outcome>
  readonly output: (id: string) => LiveStream<unknown>
  readonly #althing: Pick<Althing, 'workflows'>
  readonly #threads: Threads

  constructor(
    althing: Pick<Althing, 'workflows' | 'bus'>,
    name: string,
    graph: AnyGraph,
    threads: Threads,
    options: DurableGraphOptions,
  ) {
    this.#althing = althing
    this.#threads = threads
    const output = (this.output = (id) => althing.bus.live(`${name}/${id}`))
    const { worker = true, budget, ...rest } = options
    const run = (workflow: WorkflowContext, request: Request) =>
      runGraph({ graph, threads, budget, runs: this.runs, live: output(workflow.id) }, workflow, request)
    const settings = { ...rest, perKey: { concurrency: 1 }, output }
    this.runs = althing.workflows.open(name, worker ? run : undefined, settings)
    wrapToolNodes(graph)
  }

  async start(
    input: unknown,
    config: Config,
    isStream = config?.streamMode !== undefined,
  ): Promise<{ id: string }> {
    assertKnownOptions(config ?? {}, configNames)
    const { runId, signal, ...rest } = config ?? {}
    const given: unknown = rest.configurable?.['thread_id']
    const threadId = checkedName('thread_id', typeof given === 'number' ? String(given) : (given as string))
    const expected = 'data, since another process may run the graph; pass code to graph.withConfig'
    for (const [name, value] of Object.entries({ ...rest.configurable, ...rest.context }))
      if (typeof value === 'function' || typeof (value as Partial<Graph>)?.invoke === 'function')
        throw invalidArgument(name, 'code', expected)
    const call = await this.#threads.parts.codec.split([rest, ...storable(input)])
    const hasAnswer = isCommand(input) && input.resume !== undefined && input.resume !== null
    const request = { threadId, isStream, hasAnswer, call }
    return await this.runs.start(request, { id: runId, key: threadId, signal })
  }

  async invoke(input: unknown, config: Config): Promise<unknown> {
    return await this.result((await this.start(input, config, false)).id, config)
  }

  async stream(input: unknown, config: Config): Promise<unknown> {
    const { id } = await this.start(input, config, true)
    return IterableReadableStream.fromAsyncGenerator(this.follow(id, config))
  }

  async result(id: string, { signal }: Config = {}): Promise<unknown> {
    const { threadId, key } = await this.runs.result(id, { signal }).catch((error: unknown) => {
      throw thrownBy(error)
    })
    const found = await this.#threads.get(threadId).read(key)
    if (found === undefined) throw refusal('not-found', `the thread of run ${id} was deleted`)
    return found.values[0]
  }

  async *follow(id: string, { signal }: Config = {}): AsyncGenerator<unknown> {
    // This throws `not-found` for an unknown run, whose stream would never begin.
    await this.runs.state(id, { signal })
    const seen: string[] = []
    let at = 0
    for await (const event of this.output(id).follow({ signal })) {
      if (event.type === 'reset') at = 0
      if (event.type === 'end' && event.error !== undefined) await this.result(id, { signal })
      if (event.type !== 'chunk') continue
      // After a crash, the stream begins again with the chunks that it has kept.
      const text = JSON.stringify(event.data)
      const index = at++
      if (seen[index] === text) continue
      seen.splice(index, Infinity, text)
      yield await chunkSerializer.loadsTyped('json', text)
    }
    signal?.throwIfAborted()
  }

  async erase(threadId: string): Promise<void> {
    const thread = this.#threads.get(threadId)
    const ids: string[] = []
    for await (const { id } of this.#althing.workflows.search({ name: this.runs.name, key: threadId }))
      ids.push(id)
    for (const id of ids)
      await this.runs.terminate(id, { reason: 'its thread was erased' }).catch(ifError('not-found'))
    for (const id of ids) await this.runs.erase(id)
    await thread.erase()
  }
}
