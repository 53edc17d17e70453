// Wraps the agents, tools, guardrails and sessions of the OpenAI Agents SDK. `stepped` makes each of their calls a
// workflow step inside a durable run, and leaves it unchanged outside one.
import { isDeepStrictEqual } from 'node:util'
import {
  Agent,
  type AgentInputItem,
  type FunctionTool,
  type Handoff,
  type MCPServer,
  type Model,
  NoopTrace,
  Runner,
  type Session,
  type Tool,
  type ToolInputGuardrailData,
  tool,
  Usage,
  withTrace,
} from '@openai/agents'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { interruptedText, isSafeToRepeat } from '../agents/interrupted-calls.ts'
import { assertSameCopy } from '../agents/supported-versions.ts'
import { nameOf } from '../agents/tool-step.ts'
import type { ChangedAgents } from './changed-agents.ts'
import { durableModel, removedTool } from './durable-model.ts'
import { current, isNew, stepped } from './turn.ts'

// oxlint-disable-next-line no-explicit-any -- As in the SDK's own `run`.
export type AnyAgent = Agent<any, any>
type Guardrail = { readonly name: string } & Partial<Record<'execute' | 'run', (given: never) => unknown>>

/** The durable wrapper of each of the SDK's agents and tools. The SDK compares them by identity, so each has one. */
const wrappers = new WeakMap<object, object>()
const blankTool = tool({
  name: 'any',
  description: '',
  parameters: { type: 'object', properties: {}, required: [], additionalProperties: false },
  execute() {},
})
/** The source of the function that the SDK gives to every tool whose `needsApproval` is a constant. */
const fixedPolicy = String(blankTool.needsApproval)

function wrapperOf<Given extends object>(given: Given, make: (given: Given) => object): Given {
  const wrapper = wrappers.get(given) ?? make(given)
  wrappers.set(given, wrapper).set(wrapper, wrapper)
  return wrapper as Given
}

/**
 * Returns the agent with its calls as steps. `run` does this for an agent and its handoffs. Use it for an agent that
 * serves as a tool: `durableAgent(researcher).asTool(…)`. Outside a durable run, it behaves like the agent itself.
 */
export function durableAgent<Given extends AnyAgent>(agent: Given): Given {
  if (typeof agent?.getAllTools !== 'function') throw invalidArgument('agent', typeof agent, 'an Agent')
  assertSameCopy('@openai/agents', agent, Agent)
  const overrides: Record<PropertyKey, (view: AnyAgent) => unknown> = {
    __proto__: null as never,
    model: () => (typeof agent.model === 'object' ? wrapperOf(agent.model, durableModel) : agent.model),
    instructions: () => computed('instructions', agent.instructions),
    prompt: () => computed('prompt', agent.prompt),
    tools: () => agent.tools.map((each) => wrapperOf(each, durableTool)),
    mcpServers: () => agent.mcpServers.map((each) => wrapperOf(each, durableServer)),
    handoffs: () =>
      agent.handoffs.map((each) =>
        'onInvokeHandoff' in each ? wrapperOf(each, durableHandoff) : durableAgent(each),
      ),
    inputGuardrails: () => durableGuardrails(agent.inputGuardrails),
    outputGuardrails: () => durableGuardrails(agent.outputGuardrails),
    emit: () => emitOnce(agent, `agent ${agent.name}`),
    asTool: (view) => (options: never) => wrapperOf(agent.asTool.call(view, options) as object, (own) => own),
    getAllTools:
      (view) =>
      async (...given: Parameters<AnyAgent['getAllTools']>) =>
        withRemovedTools(await agent.getAllTools.apply(view, given)),
    getMcpTools:
      (view) =>
      async (...given: Parameters<AnyAgent['getMcpTools']>) =>
        (await agent.getMcpTools.apply(view, given)).map((each) => wrapperOf(each, durableTool)),
  }
  const get = (_: Given, name: PropertyKey, view: AnyAgent) =>
    overrides[name] ? overrides[name](view) : Reflect.get(agent, name, view)
  return wrapperOf(agent, () => new Proxy(agent, { get }))
}

export function emitOnce(hooks: { emit(...given: never): boolean }, owner: string) {
  const listeners = Reflect.get(hooks, 'eventEmitter') as { listenerCount(type: string): number }
  return (type: string, ...given: unknown[]): boolean =>
    listeners.listenerCount(type) > 0 &&
    isNew(`${owner} ${type}`) &&
    Reflect.apply(hooks.emit, hooks, [type, ...given])
}

/** Adds a stand-in for each tool that the history has called, so that the SDK accepts the stored calls. */
function withRemovedTools(tools: Tool[]): Tool[] {
  const called = current.getStore()?.turn?.changed.calledTools ?? new Set<string>()
  const removed = called.difference(new Set(tools.map(({ name }) => name)))
  const invoke = async () => removedTool
  const standIns = [...removed].map((name) => ({ ...blankTool, name, description: removedTool, invoke }))
  return [...tools, ...standIns.map(durableTool)]
}

export function durableGuardrails<Each extends Guardrail>(
  guardrails: readonly Each[] = [],
  hasPassed = (changed: ChangedAgents, _given: never): boolean => changed.hasPassed,
): Each[] {
  return guardrails.map((each) => {
    const method = each.execute === undefined ? 'run' : 'execute'
    const consent = () => (method === 'run' ? { behavior: { type: 'allow' } } : { tripwireTriggered: false })
    const guard = stepped(`guardrail ${each.name}`, (given: never) => each[method]?.(given), {
      ifPassed: (changed, given) => hasPassed(changed, given) && consent,
    })
    return { ...each, [method]: guard }
  })
}

function computed(name: string, value: unknown): unknown {
  if (typeof value !== 'function') return value
  const compute = value as (...given: unknown[]) => unknown
  return stepped(name, compute, {
    // A stored reply needs no text, but a call that is still open does.
    ifPassed: (changed, ...given) =>
      changed.hasPassed && (() => (changed.hasOpenModel ? compute(...given) : undefined)),
  })
}

function durableTool(given: Tool): Tool {
  if (given.type === 'hosted_tool') return given
  if (given.type !== 'function')
    throw invalidArgument(`tool ${given.name}`, given.type, 'a function tool or a hosted tool')
  // Only the result of `agent.asTool()` has `on`.
  const expected = 'durableAgent(agent).asTool(), so that its calls are steps'
  if ('on' in given) throw invalidArgument(`tool ${given.name}`, 'agent.asTool()', expected)
  const named = (toolCallId = ''): string => nameOf({ toolName: given.name, toolCallId })
  const policy = durablePolicy(given, named)
  const nameOfCall = (...[, , details]: Parameters<FunctionTool['invoke']>) =>
    named(details?.toolCall?.callId)
  const hasBegun = (changed: ChangedAgents, { toolCall }: ToolInputGuardrailData) =>
    changed.hasBegun(named(toolCall.callId))
  // A copy would lose the SDK's hidden fields, such as a namespace.
  const needsApproval = { get: policy.current, enumerable: true }
  const copy = Object.create(null, {
    ...Object.getOwnPropertyDescriptors(given),
    needsApproval,
  }) as typeof given
  return Object.assign(copy, {
    invoke: stepped(nameOfCall, given.invoke, { effect: 'external', notes: policy.notes }),
    inputGuardrails: durableGuardrails(given.inputGuardrails, hasBegun),
    outputGuardrails: durableGuardrails(given.outputGuardrails),
  })
}

/** A tool's `needsApproval`. A call that the history has keeps the answer that it got, whatever the policy is now. */
function durablePolicy(given: FunctionTool, named: (callId?: string) => string) {
  type Policy = FunctionTool['needsApproval']
  const { needsApproval, invoke } = given
  if (String(needsApproval) !== fixedPolicy) {
    const check: Policy = async (context, json, id) =>
      await needsApproval.call(given, context, await parsedInput(invoke, json), id)
    const step: Policy = stepped((...[, , id]) => `check ${named(id)}`, check, {
      ifPassed(changed, ...[, , id]) {
        const needed = changed.neededApproval(named(id))
        return needed !== undefined && (() => needed)
      },
    })
    return { current: () => step, notes: () => ({}) }
  }
  // The constant is known only through a promise, which settles long before a model's reply.
  let isNeeded = true
  void (needsApproval as () => Promise<boolean>)().then((constant) => (isNeeded = constant))
  const prefix = named('id').slice(0, -'id'.length)
  // The SDK treats a function otherwise than a constant, so it gets one only after a change.
  const forTurn = (): Policy => {
    const changed = current.getStore()?.turn?.changed
    return changed?.contradicts(prefix, isNeeded)
      ? async (...[, , id]) => changed.neededApproval(named(id)) ?? isNeeded
      : needsApproval
  }
  return { current: forTurn, notes: () => (isNeeded ? {} : { isUnasked: true }) }
}

/**
 * Parses a tool's input as the SDK would. The SDK finds a tool's parser by its `invoke`, which we have replaced. So
 * we run a dummy agent up to the tool's approval, which reveals the parsed input and calls nothing.
 */
async function parsedInput<Input>(invoke: FunctionTool['invoke'], json: Input): Promise<Input> {
  let parsed = json
  const needsApproval = async (_: unknown, input: unknown) => ((parsed = input as Input), true)
  const call = { type: 'function_call', name: blankTool.name, callId: 'any', arguments: JSON.stringify(json) }
  const model = { getResponse: async () => ({ usage: new Usage(), output: [call] }) } as unknown as Model
  const agent = new Agent({ name: 'parser', model, tools: [{ ...blankTool, invoke, needsApproval }] })
  await withTrace(new NoopTrace(), () => new Runner({ tracingDisabled: true }).run(agent, ''))
  return parsed
}

function durableHandoff(given: Handoff): Handoff {
  const hand = async (...call: Parameters<Handoff['onInvokeHandoff']>) =>
    void (await given.onInvokeHandoff(...call))
  return given
    .clone({
      onInvokeHandoff: stepped(given.toolName, hand, {
        effect: 'external',
        ifPassed: (changed) => changed.hasPassed && (() => {}),
      }) as never,
    })
    .clone({ agent: durableAgent(given.agent) })
}

/** Makes `listTools` a step. The SDK's cache is off, since a replay in another process must take the same steps. */
function durableServer(server: MCPServer): MCPServer {
  const content = [{ type: 'text', text: interruptedText }]
  const guarded = (method: 'callTool' | 'callToolResult', interrupted: object) =>
    server[method] &&
    (async (...given: Parameters<MCPServer['callTool']>) =>
      (await mayCall(server, given[0])) ? await server[method]?.(...given) : interrupted)
  return withOverrides(server, {
    callTool: guarded('callTool', content),
    callToolResult: guarded('callToolResult', { content, isError: true }),
    cacheToolsList: false,
    listTools: stepped(`tools of ${server.name}`, () => server.listTools(), {
      ifPassed: (changed) => changed.hasPassed && (() => []),
    }),
  })
}

async function mayCall(server: MCPServer, toolName: string): Promise<boolean> {
  if (current.getStore()?.followsInterruption !== true) return true
  // An error would tell the model to try again.
  const tools = await server.listTools().catch(() => [])
  return tools.some((each) => each.name === toolName && isSafeToRepeat(Reflect.get(each, 'annotations')))
}

export function durableSession(session: Session): Session {
  const add = async (items: AgentInputItem[], ...more: []): Promise<void> => {
    // An earlier attempt may have added them just before its crash.
    const isRetry = (current.getStore()?.step?.attempt ?? 1) > 1
    const last = isRetry ? await session.getItems(items.length, ...more) : []
    const asJson = (value: unknown): unknown => JSON.parse(JSON.stringify(value))
    if (!isDeepStrictEqual(asJson(last), asJson(items))) await session.addItems(items, ...more)
  }
  const methods = [
    'getSessionId',
    'getItems',
    'popItem',
    'clearSession',
    'runCompaction',
    'replaceHistoryWithCompaction',
    'applyHistoryMutations',
    'applyHistoryTransaction',
  ]
  const steps = methods
    .filter((name) => name in session)
    .map((name) => [name, stepped(`session ${name}`, Reflect.get(session, name).bind(session))])
  // Ownership tokens are objects of one process.
  const unowned = { getItemsWithCompactionOwnership: undefined, addItemsWithCompactionOwnership: undefined }
  return withOverrides(session, {
    ...Object.fromEntries(steps),
    ...unowned,
    addItems: stepped('session addItems', add),
  })
}

/** Overrides some members of an object. Its other methods keep the original as `this`, for its private fields. */
function withOverrides<Given extends object>(given: Given, overrides: object): Given {
  const get = (_: Given, name: PropertyKey): unknown => {
    const value: unknown = Reflect.get(Object.hasOwn(overrides, name) ? overrides : given, name)
    return typeof value === 'function' ? value.bind(given) : value
  }
  return new Proxy(given, { get })
}
