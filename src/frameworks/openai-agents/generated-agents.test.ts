// The SDK alone is the specification. Each generated team of agents must do the same with Althing, also with a crash
// before and after each commit.
import {
  Agent,
  type AgentInputItem,
  handoff,
  MemorySession,
  type ModelRequest,
  Runner,
  type RunState,
  tool,
} from '@openai/agents'
import { assistantMessage, functionCall } from '@openai/agents/testing'
import type { WorkflowContext } from 'althing'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { z } from 'zod'
import { testWorkflow } from '../../programs/testing/workflows/index.ts'
import { modelOf, useSpans } from './agent-scene.test-support.ts'
import { durable, durableAgent, idempotencyKey } from './index.ts'

const spans = useSpans()

type Call = 'add' | 'fails' | 'invalid' | 'approved' | 'rejected' | 'expert'
/** Each agent makes its rounds of parallel calls, and then hands over to the next one. The last one answers. */
interface Team {
  readonly agents: readonly (readonly (readonly Call[])[])[]
  readonly isStreamed: boolean
  readonly isGuarded: boolean
}
type Context = { added: string[] }
/** Told of each real call, whose result contains this text. */
type Hear = (text: string) => Promise<void>

const calls = fc.shuffledSubarray<Call>(['add', 'fails', 'invalid', 'approved', 'rejected', 'expert'], {
  minLength: 1,
  maxLength: 3,
})
const teams = fc.record({
  agents: fc.array(fc.array(calls, { maxLength: 2 }), { minLength: 1, maxLength: 3 }),
  isStreamed: fc.boolean(),
  isGuarded: fc.boolean(),
})

function toolsOf(hear: Hear, asTool: (agent: Agent<Context>) => Agent<Context>) {
  const toolOf = (name: string, needsApproval: boolean | (() => Promise<boolean>) = false) =>
    tool<z.ZodObject<{ n: z.ZodNumber }>, Context>({
      name,
      description: name,
      parameters: z.object({ n: z.number() }),
      needsApproval,
      async execute(_input, run, details) {
        if (name === 'fails') throw new Error('it is broken')
        const text = `<result ${details?.toolCall?.callId}>`
        await hear(text)
        if (name === 'add') run?.context.added.push(text)
        return { text }
      },
    })
  const expertModel = modelOf(async ({ input }) => {
    const [{ content }, ...rest] = input as unknown as [{ content: string }]
    const text = `<expert ${content} ${rest.length}>`
    await hear(text)
    return rest.length > 0
      ? [assistantMessage(text)]
      : [assistantMessage(text), functionCall('approved', { n: 1 }, { callId: `for ${content}` })]
  })
  const expert = asTool(
    new Agent<Context>({ name: 'expert', model: expertModel, tools: [toolOf('approved', true)] }),
  )
  return [
    ...['add', 'fails', 'invalid'].map((name) => toolOf(name)),
    toolOf('approved', async () => true),
    toolOf('rejected', true),
    expert.asTool({}),
  ]
}

function agentOf(
  { agents, isGuarded }: Team,
  hear: Hear,
  asTool = (agent: Agent<Context>) => agent,
): Agent<Context> {
  const tools = toolsOf(hear, asTool)
  const guard = { name: 'guard', execute: async () => ({ tripwireTriggered: false, outputInfo: 'fine' }) }
  const make = (
    next: Agent<Context> | undefined,
    rounds: Team['agents'][number],
    at: number,
  ): Agent<Context> => {
    const reply = async ({ input, systemInstructions }: ModelRequest) => {
      const round = (input as AgentInputItem[]).filter(
        (item) => 'role' in item && JSON.stringify(item).includes(`<agent ${at} `),
      ).length
      const text = `<agent ${at} round ${round} ${systemInstructions}>`
      await hear(text)
      const callOf = (name: string, id = `${name} ${at} ${round}`) =>
        functionCall(name, name === 'expert' ? { input: id } : { n: name === 'invalid' ? 'x' : 1 }, {
          callId: id,
        })
      return [
        assistantMessage(text),
        ...(rounds[round] ?? (next ? [`transfer_to_${next.name}`] : [])).map((name) => callOf(name)),
      ]
    }
    return new Agent<Context>({
      name: `agent${at}`,
      instructions: ({ context }) => `with ${context.added.length}`,
      model: modelOf(reply),
      tools,
      handoffs: next
        ? [
            isGuarded
              ? handoff(next, { onHandoff: ({ context }) => void context.added.push('handoff') })
              : next,
          ]
        : [],
      ...(isGuarded && { inputGuardrails: [guard], outputGuardrails: [guard] }),
    })
  }
  return agents.reduceRight(make, undefined) as Agent<Context>
}

type Driver = Pick<ReturnType<typeof durable>, 'run' | 'show'> & { approve(result: never): Promise<unknown> }

async function converse(team: Team, agent: Agent<Context>, session: MemorySession, driver: Driver) {
  const options = { context: { added: [] }, session, maxTurns: 20 }
  for (let input: string | RunState<Context, Agent<Context>> = 'hello'; ;) {
    const streamed = team.isStreamed
      ? await driver.run(agent, input, { ...options, stream: true })
      : undefined
    if (streamed) await driver.show(streamed.toTextStream()).then(() => streamed.completed)
    const result = streamed ?? (await driver.run(agent, input, options))
    const { interruptions, history, lastAgent, state } = result
    if (interruptions.length === 0) {
      const outcome = {
        history,
        answer: result.finalOutput,
        last: lastAgent?.name,
        tokens: state.usage.totalTokens,
        context: options.context,
      }
      return JSON.parse(JSON.stringify(outcome)) as unknown
    }
    await driver.approve(result as never)
    input = state as never
  }
}

async function alone(team: Team) {
  const [runner, session, words, heard] = [new Runner(), new MemorySession(), [] as unknown[], [] as string[]]
  spans.length = 0
  const outcome = await converse(
    team,
    agentOf(team, async (text) => void heard.push(text)),
    session,
    {
      run: runner.run.bind(runner),
      show: async (chunks) => {
        for await (const chunk of chunks) words.push(chunk)
      },
      approve: async ({ interruptions, state }: Awaited<ReturnType<Runner['run']>>) =>
        interruptions.forEach((call) => state[call.name === 'approved' ? 'approve' : 'reject'](call)),
    },
  )
  return {
    seen: { outcome, words, items: await session.getItems() },
    heard: heard.sort(),
    spans: spans.splice(0).sort(),
  }
}

async function compare(team: Team): Promise<void> {
  const expected = await alone(team)
  let hasCrashes = false
  await testWorkflow(
    async ({ althing }) => {
      const [session, heard, mistakes, keys] = [
        new MemorySession(),
        [] as string[],
        [] as string[],
        new Map<string, string>(),
      ]
      const hear: Hear = async (text) => {
        const key = idempotencyKey()
        if ((keys.get(text) ?? key) !== key) mistakes.push(`${text} got another key`)
        if (keys.has(text) && JSON.stringify(await turns.history('1')).includes(text))
          mistakes.push(`${text} ran although it was stored`)
        keys.set(text, key)
        heard.push(text)
      }
      const agent = agentOf(team, hear, durableAgent)
      const output = (id: string) => althing.bus.live(id)
      const turn = (workflow: WorkflowContext) => {
        const runner = durable(workflow, { live: output(workflow.id) })
        const approve = (result: never) =>
          runner.approvals(result, (token, call) =>
            althing.workflows.resolveToken(token, call.name === 'approved'),
          )
        return converse(team, agent, session, { ...runner, approve })
      }
      const turns = althing.workflows.open('turn', turn, { output })
      const outcome = await turns.run(null, { id: '1' })
      const words = (await output('1').read())?.chunks ?? []
      expect({ outcome, words, items: await session.getItems() }).toEqual(expected.seen)
      expect([mistakes, [...keys.keys()].sort()]).toEqual([[], expected.heard])
      if (!hasCrashes)
        expect([heard.sort(), spans.splice(0).sort()]).toEqual([expected.heard, expected.spans])
      hasCrashes = true
    },
    { crashes: true },
  )
}

test.for<[string, Team]>([
  [
    'parallel tools and a handoff',
    { agents: [[['add', 'fails', 'invalid']], []], isStreamed: false, isGuarded: true },
  ],
  ['approvals in a stream', { agents: [[['approved', 'rejected']]], isStreamed: true, isGuarded: false }],
])('a crash at any commit changes nothing: %s', ([, team]) => compare(team))

test('an agent as a tool asks for its approvals', { tags: 'long' }, () =>
  compare({ agents: [[['expert']]], isStreamed: false, isGuarded: false }),
)

test('generated agents do the same with a crash at each commit', { tags: 'long' }, async () => {
  await fc.assert(fc.property(teams, compare), { numRuns: 12, endOnFailure: true })
})
