// LangGraph with its own checkpointer is the specification. Each generated graph must do the same with Althing,
// also with a crash before and after each commit.
import { BaseCallbackHandler } from '@langchain/core/callbacks/base'
import { AIMessage, type BaseMessage } from '@langchain/core/messages'
import type { RunnableLike } from '@langchain/core/runnables'
import { tool } from '@langchain/core/tools'
import { FakeListChatModel } from '@langchain/core/utils/testing'
import {
  Command,
  END,
  interrupt,
  type LangGraphRunnableConfig,
  MemorySaver,
  MessagesAnnotation,
  Send,
  START,
  StateGraph,
} from '@langchain/langgraph'
import { ToolNode } from '@langchain/langgraph/prebuilt'
import * as fc from 'fast-check'
import { beforeAll, expect, test } from 'vitest'
import { z } from 'zod'
import { testWorkflow } from '../../programs/testing/workflows/index.ts'
import { all, on, type Saver, turnOffLangSmith, turns, watchedSaver } from './graph-scene.test-support.ts'
import { durableGraph, idempotencyKey } from './index.ts'

beforeAll(turnOffLangSmith)

type Call = 'quick' | 'slow' | 'fails' | 'asks'
type Stage =
  | { kind: 'model' | 'parallel' | 'send' | 'ask' | 'ask twice' | 'stop before' | 'stop after' }
  | { kind: 'tools'; calls: Call[] }
  | { kind: 'subgraph'; stages: Stage[] }
type State = typeof MessagesAnnotation.State
/** Told of each call that begins, with the texts that it depends on. */
type Hear = (result: string, given: readonly string[], key: string) => void

const { stages: anyStages } = fc.letrec<{ stage: Stage; stages: Stage[] }>((tie) => ({
  stage: fc.oneof(
    { maxDepth: 2 },
    {
      weight: 4,
      arbitrary: fc.record({
        kind: fc.constantFrom('model', 'parallel', 'send', 'ask', 'ask twice', 'stop before', 'stop after'),
      }),
    },
    {
      weight: 2,
      arbitrary: fc.record({
        kind: fc.constant('tools'),
        calls: fc.shuffledSubarray<Call>(['quick', 'slow', 'fails', 'asks'], { minLength: 1 }),
      }),
    },
    fc.record({ kind: fc.constant('subgraph'), stages: tie('stages') }),
  ),
  stages: fc.array(tie('stage'), { minLength: 1, maxLength: 3 }),
}))

const textsOf = (messages: readonly BaseMessage[]): string[] => messages.map(({ text }) => text)

function graphOf(stages: readonly Stage[], hear: Hear, checkpointer?: Saver, path = 's') {
  const builder = new StateGraph(MessagesAnnotation) as unknown as StateGraph<
    typeof MessagesAnnotation.spec,
    State,
    Partial<State>,
    string
  >
  const stops = { interruptBefore: [] as string[], interruptAfter: [] as string[] }
  const says =
    (name: string, waits = 0, questions = 0) =>
    async ({ messages }: State, config: LangGraphRunnableConfig) => {
      const answers = Array.from({ length: questions }, (_, at) => interrupt(`${name} ${at}?`) as string)
      const text = `<${name} after ${messages.length}${answers.join()}>`
      hear(text, textsOf(messages), idempotencyKey(config))
      await turns(waits)
      return { messages: [await new FakeListChatModel({ responses: [text] }).invoke('')] }
    }
  let ends = [START as string]
  for (const [at, stage] of stages.entries()) {
    const name = `${path}${at}`
    const next = (node: string, run: RunnableLike<State, Partial<State>>): void => {
      builder.addNode(node, run as never).addEdge(ends.length === 1 ? (ends[0] as string) : ends, node)
      ends = [node]
    }
    if (stage.kind === 'subgraph') next(name, graphOf(stage.stages, hear, undefined, `${name}_`))
    else if (stage.kind === 'tools') {
      const callsOf = ({ messages }: State) =>
        stage.calls.map((call) => ({ id: `${call} ${messages.length}`, name: 'work', args: { call } }))
      next(name, (state: State) => ({
        messages: [new AIMessage({ content: '', tool_calls: callsOf(state) })],
      }))
      next(`${name}tools`, new ToolNode<State>([toolOf(hear)]))
    } else next(name, says(name, 0, { ask: 1, 'ask twice': 2 }[stage.kind as string]))
    if (stage.kind === 'stop before') stops.interruptBefore.push(name)
    if (stage.kind === 'stop after') stops.interruptAfter.push(name)
    if (stage.kind === 'parallel') {
      ends = [`${name}a`, `${name}b`]
      for (const [index, node] of ends.entries())
        builder.addNode(node, says(node, 12 * index)).addEdge(name, node)
    }
    if (stage.kind === 'send') {
      ends = [`${name}each`]
      builder.addNode(`${name}each`, (state: State, config) =>
        says(`${name}each`, 3 * state.messages.length)(state, config),
      )
      builder.addConditionalEdges(name, ({ messages }) =>
        [0, 1].map((cut) => new Send(`${name}each`, { messages: messages.slice(cut) })),
      )
    }
  }
  for (const node of ends) builder.addEdge(node, END)
  return builder.compile({ checkpointer, ...stops })
}

function toolOf(hear: Hear) {
  const work = async (
    { call }: { call: string },
    config: LangGraphRunnableConfig & { toolCall?: { id?: string } },
  ) => {
    if (call === 'fails') throw new Error('it is broken')
    // LangGraph runs a tool that asks again with its node, so only its key counts.
    if (call === 'asks') return `answer ${interrupt('may I?')}`
    hear(`<${config.toolCall?.id}>`, [], idempotencyKey(config))
    await turns(call === 'slow' ? 12 : 0)
    return `<${config.toolCall?.id}>`
  }
  return tool(work, { name: 'work', schema: z.object({ call: z.string() }) })
}

type Graph = ReturnType<typeof graphOf>
type Input = Parameters<Graph['invoke']>[0]

/** Answers each question in turn, and returns what the user saw. */
async function converse(graph: Graph, run: (input: Input) => Promise<unknown>): Promise<unknown[]> {
  const seen: unknown[] = []
  for (let input: Input = { messages: ['hello'] }; seen.length < 60;) {
    const shown = await run(input)
    const { next, tasks, values } = await graph.getState(on('t'))
    const questions = tasks.flatMap(({ interrupts }) => interrupts.map(({ value }) => value))
    seen.push({ shown, next, questions, texts: textsOf((values as State).messages) })
    if (next.length + questions.length === 0) break
    input = questions.length > 0 ? new Command({ resume: ` yes${seen.length}` }) : null
  }
  return seen
}

const shownOf = (output: State & { __interrupt__?: { value: unknown }[] }) => [
  textsOf(output.messages ?? []),
  output.__interrupt__?.map(({ value }) => value),
]

/** A node that had finished is marked as cached when the graph resumes. */
const updatesOf = (chunks: readonly unknown[]): string[] =>
  chunks.flatMap((chunk) => Object.keys(chunk as object).filter((name) => name !== '__metadata__')).sort()

async function compare(stages: Stage[], isStreamed: boolean): Promise<void> {
  const plain = graphOf(stages, () => {}, new MemorySaver())
  const expected = await converse(plain, async (input) =>
    isStreamed
      ? updatesOf(await all(await plain.stream(input, on('t'))))
      : shownOf(await plain.invoke(input, on('t'))),
  )
  await testWorkflow(
    async ({ althing }) => {
      const { saver, written } = watchedSaver(althing)
      const [mistakes, keys] = [[] as string[], new Map<string, string>()]
      const isStored = (text: string): boolean => written.some((each) => each.includes(text))
      const hear: Hear = (result, given, key) => {
        if (isStored(result)) mistakes.push(`${result} ran although it was stored`)
        if ((keys.get(result) ?? key) !== key) mistakes.push(`${result} got another key`)
        for (const text of given)
          if (text.startsWith('<') && !isStored(text))
            mistakes.push(`${result} began before ${text} was stored`)
        keys.set(result, key)
      }
      const graph = graphOf(stages, hear, saver)
      const durable = durableGraph(althing, 'graph', graph)
      const found = await converse(graph, async (input) => {
        if (!isStreamed) return shownOf(await durable.invoke(input, on('t')))
        const { id } = await durable.start(input, { ...on('t'), streamMode: 'updates' })
        await durable.result(id)
        return updatesOf(await all(durable.follow(id)))
      })
      expect(mistakes).toEqual([])
      expect(new Set(keys.values()).size).toBe(keys.size)
      expect(found).toEqual(expected)
    },
    { crashes: true },
  )
}

test.for<[string, Stage[], boolean]>([
  ['parallel tools', [{ kind: 'tools', calls: ['slow', 'quick', 'fails'] }], false],
  ['two questions in a subgraph', [{ kind: 'subgraph', stages: [{ kind: 'ask' }, { kind: 'ask' }] }], false],
  ['a breakpoint', [{ kind: 'parallel' }, { kind: 'stop before' }], true],
])('a crash at any commit changes nothing: %s', ([, stages, isStreamed]) => compare(stages, isStreamed))

test('generated graphs do the same with a crash at each commit', { tags: 'long' }, async () => {
  await fc.assert(fc.property(anyStages, fc.boolean(), compare), {
    numRuns: 12,
    endOnFailure: true,
  })
})

test('callbacks hear of each call once, as they do without Althing', async () => {
  const stages: Stage[] = [
    { kind: 'model' },
    { kind: 'tools', calls: ['quick', 'slow'] },
    { kind: 'ask' },
    { kind: 'parallel' },
  ]
  const traced = (heard: string[], saver: Saver) => {
    const tracer = BaseCallbackHandler.fromMethods({
      handleChainStart: (...[, , , , , , , name]) => void heard.push(`chain ${name}`),
      handleLLMEnd: ({ generations }) => void heard.push(`model ${generations[0]?.[0]?.text}`),
      handleToolEnd: (output: BaseMessage) => void heard.push(`tool ${output.text}`),
    })
    return graphOf(stages, () => {}, saver).withConfig({
      callbacks: [Object.assign(tracer, { awaitHandlers: true })],
    })
  }
  const [expected, found] = [[] as string[], [] as string[]]
  const plain = traced(expected, new MemorySaver())
  await converse(plain, (input) => plain.invoke(input, on('t')))
  await testWorkflow(async ({ althing }) => {
    const graph = traced(found, watchedSaver(althing).saver)
    const durable = durableGraph(althing, 'graph', graph)
    await converse(graph, (input) => durable.invoke(input, on('t')))
  })
  expect(expected.filter((each) => !each.startsWith('chain'))).toHaveLength(7)
  expect(found.sort()).toEqual(expected.sort())
})
