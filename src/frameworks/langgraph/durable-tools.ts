import { ToolMessage } from '@langchain/core/messages'
import type { RunnableConfig } from '@langchain/core/runnables'
import { AsyncLocalStorageProviderSingleton as configs } from '@langchain/core/singletons'
import { Command, getConfig, isCommand, isGraphBubbleUp } from '@langchain/langgraph'
import { digestOf } from '../../core/block/digest.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { interruptedText, isSafeToRepeat } from '../agents/interrupted-calls.ts'
import { attemptIn, type GraphAttempt } from './graph-attempt.ts'

/** A tool of LangChain, or any runnable with a name. */
export interface InvokableTool {
  /** The name by which the model calls it. */
  readonly name?: string | undefined
  /** Runs it. */
  invoke(input: never, config?: never): Promise<unknown>
}

const keyName = '__althing_key'
const scratchpad = '__pregel_scratchpad'
/** The tool inside each durable one. */
const innerTools = new WeakMap<object, InvokableTool>()
/** For the scratchpad of each LangGraph task: its tool calls so far, and when its next tool may start. */
const tasks = new WeakMap<object, { readonly counts: Map<string, number>; turn: Promise<unknown> }>()

/**
 * Returns an idempotency key for the running tool call or node. It is the same after a crash, a retry or an interrupt.
 * Pass the second argument of your function.
 * @throws `invalid-argument` outside a graph that has a thread.
 */
export function idempotencyKey(config: Pick<RunnableConfig, 'configurable'>): string {
  const { [keyName]: call, thread_id, checkpoint_ns } = config?.configurable ?? {}
  const expected = 'the config of a tool or node, in a graph with a thread_id'
  if (thread_id === undefined || !checkpoint_ns) throw invalidArgument('config', typeof config, expected)
  const callId = (config as { toolCall?: { id?: string } }).toolCall?.id
  return digestOf([thread_id, checkpoint_ns, call ?? callId]).slice(0, 32)
}

/**
 * Returns a tool whose result is stored as soon as it returns. `durableGraph` does this for each `ToolNode`, so use it
 * for tools that your own nodes call. Outside a durable run, the tool is unchanged.
 */
export function durableTool<Tool extends InvokableTool>(tool: Tool): Tool {
  if (typeof tool?.invoke !== 'function') throw invalidArgument('tool', typeof tool, 'a tool of LangChain')
  return innerTools.has(tool) ? tool : wrapped(tool, false)
}

/** With `keepsErrors`, an error is the tool's result too, since its node passes it on to the model. */
function wrapped<Tool extends InvokableTool>(given: Tool, keepsErrors: boolean): Tool {
  const tool = innerTools.get(given) ?? given
  const invoke = (input: unknown, config?: RunnableConfig) => call(tool, input, config, keepsErrors)
  const durable = Object.create(tool, { invoke: { value: invoke } }) as Tool
  innerTools.set(durable, tool)
  return durable
}

/** Replaces the `tools` of every tool node, in subgraphs too. */
export function wrapToolNodes(graph: {
  nodes?: Record<string, { bound?: object; subgraphs?: object[] }>
}): void {
  for (const { bound = {}, subgraphs = [] } of Object.values(graph.nodes ?? {})) {
    if ('runTool' in bound && 'tools' in bound && Array.isArray(bound.tools))
      bound.tools = bound.tools.map((tool: InvokableTool) =>
        typeof tool?.invoke === 'function'
          ? wrapped(tool, Reflect.get(bound, 'handleToolErrors') === true)
          : tool,
      )
    for (const subgraph of new Set([bound, ...subgraphs])) wrapToolNodes(subgraph)
  }
}

/** Invokes a tool, or returns its stored result if an earlier attempt has run it. */
async function call(
  tool: InvokableTool,
  input: unknown,
  given: RunnableConfig | undefined,
  keepsErrors: boolean,
): Promise<unknown> {
  const ambient = getConfig() as RunnableConfig | undefined
  const configurable = { ...ambient?.configurable, ...given?.configurable }
  const attempt = attemptIn({ configurable })
  if (attempt === undefined) return await tool.invoke(input as never, given as never)
  const task = tasks.get(configurable[scratchpad]) ?? { counts: new Map(), turn: Promise.resolve() }
  tasks.set(configurable[scratchpad], task)
  // A call is named by its node, tool and input, plus a count of such calls, which restarts when the node is retried.
  const { checkpoint_ns, [keyName]: outerCall } = configurable
  const name = digestOf([checkpoint_ns, outerCall, tool.name, JSON.stringify(input)])
  const counted = `${name} ${getConfig()?.executionInfo?.nodeAttempt}`
  task.counts.set(counted, (task.counts.get(counted) ?? 0) + 1)
  // The result has its own record. As a pending write of LangGraph, it would make the node look finished.
  const key = `t/${name.slice(0, 32)}.${task.counts.get(counted)}`
  // LangGraph matches interrupts, tasks and subgraphs by their order, so tools must start in theirs.
  const flightKey = isRepeatable(tool) ? undefined : `${key}.flight`
  const turn = Promise.all([begin(attempt, key, flightKey), task.turn])
  task.turn = turn.catch(() => {})
  const [stored] = await turn
  attempt.stopped.signal.throwIfAborted()
  if (stored === 'interrupted') return interruption(tool, input)
  if (stored?.[1] === 'error') throw new Error(stored[2] as string)
  if (stored !== undefined) return revived(stored)
  // An interrupt, task or subgraph writes to the scratchpad. A replay must run such a tool, so its result is not stored.
  let usedScratchpad = false
  const set = (target: object, field: PropertyKey, value: unknown) =>
    (usedScratchpad = Reflect.set(target, field, value))
  const watchedScratchpad = new Proxy(configurable[scratchpad], { set })
  const toolConfig = { ...configurable, [keyName]: key, [scratchpad]: watchedScratchpad }
  const invoke = () => tool.invoke(input as never, { ...given, configurable: toolConfig } as never)
  let output: unknown
  try {
    output = await configs.runWithConfig({ ...ambient, configurable: toolConfig }, invoke)
  } catch (error) {
    const isAborted = (given?.signal ?? ambient?.signal)?.aborted === true
    const hasEnded = !usedScratchpad && !isGraphBubbleUp(error) && !isAborted
    // An earlier release takes the first value for the tool's output.
    if (keepsErrors && hasEnded && error instanceof Error)
      await attempt.remember(key, [`Error: ${error.message}`, 'error', error.message])
    else if (flightKey && (!isAborted || isGraphBubbleUp(error))) await attempt.remember(flightKey, [false])
    throw error
  }
  if (!usedScratchpad) await attempt.remember(key, storable(output))
  else if (flightKey) await attempt.remember(flightKey, [false])
  return output
}

/** `@langchain/mcp-adapters` gives every tool the field `annotations`, even without a value. */
function isRepeatable(tool: InvokableTool): boolean {
  const metadata = Object(Reflect.get(tool, 'metadata')) as { annotations?: unknown }
  return !('annotations' in metadata) || isSafeToRepeat(metadata.annotations)
}

/** Returns a call's stored outcome. If there is none, it notes under `flightKey` that the call is in flight. */
async function begin(attempt: GraphAttempt, key: string, flightKey: string | undefined) {
  const stored = await attempt.recall(key)
  if (stored !== undefined || flightKey === undefined) return stored
  if ((await attempt.recall(flightKey))?.[0] === true) return 'interrupted'
  await attempt.remember(flightKey, [true])
  return undefined
}

/** A model's call gets a message, so that the graph goes on even if its node handles no errors. */
function interruption({ name }: InvokableTool, input: unknown): ToolMessage {
  const { type, id } = Object(input) as { type?: string; id?: string }
  if (type !== 'tool_call' || id === undefined) throw new Error(interruptedText)
  return new ToolMessage({ name, tool_call_id: id, status: 'error', content: interruptedText })
}

/** Prepares a value for storage. LangGraph's serializer would return a `Command` as plain data, without its `graph`. */
export function storable(value: unknown): unknown[] {
  if (!isCommand(value)) return [value]
  const { graph, update, resume, goto } = value
  return [{ graph, update, resume, goto }, 'command']
}

export function revived([value, kind]: readonly unknown[]): unknown {
  return kind === 'command' ? new Command(value as object) : value
}
