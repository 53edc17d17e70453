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
  tool,
  Usage,
  withTrace,
} from '@openai/agents'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { nameOf } from '../agents/tool-step.ts'
import { durableModel } from './durable-model.ts'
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

export function durableGuardrails<Each extends Guardrail>(guardrails: readonly Each[] = []): Each[] {
  return guardrails.map((each) => {
    const method = each.execute === undefined ? 'run' : 'execute'
    return { ...each, [method]: stepped(`guardrail ${each.name}`, (given: never) => each[method]?.(given)) }
  })
}

function computed(name: string, value: unknown): unknown {
  return typeof value === 'function' ? stepped(name, value as () => unknown) : value
}

function durableTool(given: Tool): Tool {
  if (given.type === 'hosted_tool') return given
  if (given.type !== 'function')
    throw invalidArgument(`tool ${given.name}`, given.type, 'a function tool or a hosted tool')
  // Only the result of `agent.asTool()` has `on`.
  const expected = 'durableAgent(agent).asTool(), so that its calls are steps'
  if ('on' in given) throw invalidArgument(`tool ${given.name}`, 'agent.asTool()', expected)
  const named = (toolCallId = ''): string => nameOf({ toolName: given.name, toolCallId })
  const { needsApproval, invoke } = given
  const check: typeof needsApproval = async (context, json, id) =>
    await needsApproval.call(given, context, await parsedInput(invoke, json), id)
  // A copy would lose the SDK's hidden fields, such as a namespace.
  return Object.assign(Object.create(null, Object.getOwnPropertyDescriptors(given)) as typeof given, {
    invoke: stepped(
      (...[, , details]: Parameters<typeof invoke>) => named(details?.toolCall?.callId),
      invoke,
      'external',
    ),
    needsApproval:
      String(needsApproval) === fixedPolicy
        ? needsApproval
        : stepped((...[, , id]: Parameters<typeof needsApproval>) => `check ${named(id)}`, check),
    inputGuardrails: durableGuardrails(given.inputGuardrails),
    outputGuardrails: durableGuardrails(given.outputGuardrails),
  })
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
    .clone({ onInvokeHandoff: stepped(given.toolName, hand, 'external') as never })
    .clone({ agent: durableAgent(given.agent) })
}

/** Makes `listTools` a step. The SDK's cache is off, since a replay in another process must take the same steps. */
function durableServer(server: MCPServer): MCPServer {
  return withOverrides(server, {
    cacheToolsList: false,
    listTools: stepped(`tools of ${server.name}`, () => server.listTools()),
  })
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
