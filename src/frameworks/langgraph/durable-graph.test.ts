import { AIMessage, type BaseMessage, ToolMessage } from '@langchain/core/messages'
import { tool } from '@langchain/core/tools'
import { FakeListChatModel } from '@langchain/core/utils/testing'
import {
  Command,
  entrypoint,
  interrupt,
  type LangGraphRunnableConfig,
  MemorySaver,
  task,
} from '@langchain/langgraph'
import { ToolNode } from '@langchain/langgraph/prebuilt'
import { beforeAll, expect, test } from 'vitest'
import { z } from 'zod'
import { prefixRange } from '../../core/base/bytes.ts'
import { GraphAttempt } from './graph-attempt.ts'
import {
  all,
  graphOf,
  type Node,
  says,
  scene,
  type State,
  textsOf,
  inMemory,
  on,
  turnOffLangSmith,
  turns,
} from './graph-scene.test-support.ts'
import { AlthingSaver, durableGraph, durableTool, idempotencyKey } from './index.ts'
import type { Threads } from './threads.ts'

beforeAll(turnOffLangSmith)

const calling = (...names: string[]) => ({
  messages: [new AIMessage({ content: '', tool_calls: names.map((name) => ({ id: name, name, args: {} })) })],
})
const toolOf = (name: string, run: (config: LangGraphRunnableConfig) => unknown) =>
  tool((_input, config) => run(config), { name, schema: z.object({}) })

test("one thread's runs go in order, and a runId starts one run", async () => {
  const althing = await inMemory()
  const echo: Node = async ({ messages }) => (await turns(5), says(`re ${messages.at(-1)?.text}`))
  const chat = durableGraph(althing, 'chat', graphOf(new AlthingSaver(althing), echo))
  for (const text of ['a', 'b', 'a']) await chat.start({ messages: [text] }, { ...on('t'), runId: text })
  expect(textsOf(await chat.invoke({ messages: ['c'] }, on('t')))).toEqual([
    'a',
    're a',
    'b',
    're b',
    'c',
    're c',
  ])
  expect(textsOf(await chat.result('a'))).toEqual(['a', 're a'])
})

test('a former worker can neither write nor take the thread back', async () => {
  const althing = await inMemory()
  const attemptOf = (key: string, token: number) => {
    const threads = AlthingSaver.threadsOf(new AlthingSaver(althing)) as Threads
    const step = { key, token, attempt: 1, signal: new AbortController().signal, progress: 0, heartbeat() {} }
    return new GraphAttempt({
      ...threads.parts,
      threadId: 't',
      thread: threads.get('t'),
      live: althing.bus.live('t'),
      pass: { isFirst: false, rerunId: undefined, outputOf: () => undefined },
      step,
    })
  }
  const [former, current, stale] = [attemptOf('run', 1), attemptOf('run', 2), { code: 'stale-token' }]
  for (const attempt of [former, current]) await attempt.claim(async () => true)
  await expect(former.remember('t/late', [1])).rejects.toMatchObject(stale)
  await expect(attemptOf('run', 1).claim(async () => true)).rejects.toMatchObject(stale)
  await expect(attemptOf('ended run', 9).claim(async () => false)).rejects.toMatchObject(stale)
  await current.remember('t/own', [2])
  expect([await current.recall('t/late'), await current.recall('t/own')]).toEqual([undefined, [2]])
})

test('a finished tool does not run again after its neighbour was approved, and keeps its Command', () =>
  scene(async ({ althing, saver }) => {
    const keys: string[] = []
    const update = { messages: [new ToolMessage({ content: 'paid', tool_call_id: 'pay' })] }
    const pay = toolOf('pay', (config) => (keys.push(idempotencyKey(config)), new Command({ update })))
    const ask = toolOf('ask', async () => (await turns(9), interrupt('sure?')))
    const chat = durableGraph(althing, 'chat', graphOf(saver, new ToolNode([pay, ask])))
    expect(await chat.invoke(calling('pay', 'ask'), on('t'))).toMatchObject({
      __interrupt__: [{ value: 'sure?' }],
    })
    expect(textsOf(await chat.invoke(new Command({ resume: 'yes' }), on('t')))).toEqual(['', 'paid', 'yes'])
    await chat.invoke(calling('pay'), on('other'))
    expect([keys.length, new Set(keys).size]).toEqual([2, 2])
  }))

test('parallel tools that ask or run a subgraph each get their own answer', () =>
  scene(async ({ althing, saver }) => {
    const inner = (name: string) =>
      graphOf(undefined, () => says(name === 'b' ? `b ${interrupt('b?')}` : name))
    const tools = ['a', 'b'].map((name) =>
      toolOf(name, async () => textsOf(await inner(name).invoke({ messages: [] })).join()),
    )
    const asking = ['c', 'd', 'e'].map((name) => toolOf(name, () => `${name} ${interrupt(`${name}?`)}`))
    const chat = durableGraph(althing, 'chat', graphOf(saver, new ToolNode([...tools, ...asking])))
    await chat.invoke(calling('a', 'b'), on('t'))
    expect(textsOf(await chat.invoke(new Command({ resume: 'yes' }), on('t')))).toEqual(['', 'a', 'b yes'])
    let output = await chat.invoke(calling('c', 'd', 'e'), on('u'))
    for (const resume of ['1', '2', '3']) output = await chat.invoke(new Command({ resume }), on('u'))
    expect(textsOf(output)).toEqual(['', 'c 1', 'd 2', 'e 3'])
  }))

test('an entrypoint repeats no stored task or tool, with a crash at each commit', () =>
  scene(async ({ althing, saver, written }) => {
    const [repeated, keys] = [[] as string[], new Set<string>()]
    const once = (text: string): string => (
      written.some((each) => each.includes(text)) && repeated.push(text), text
    )
    const think = task('think', () => once('<thought>'))
    const pay = durableTool(toolOf('pay', (config) => (keys.add(idempotencyKey(config)), once('<paid>'))))
    const main = entrypoint({ name: 'main', checkpointer: saver }, async (text: string) => [
      text,
      await pay.invoke({}),
      await think(),
    ])
    expect(await durableGraph(althing, 'main', main).invoke('go', on('t'))).toEqual([
      'go',
      '<paid>',
      '<thought>',
    ])
    expect([repeated, keys.size]).toEqual([[], 1])
  }, true))

test.each([
  [undefined, ['booked 1', 'interrupted 0', 'interrupted 1']],
  [{ idempotentHint: true }, ['booked 1', 'booked 2']],
])('an MCP tool with the hints %o ends as %o, with a crash at each commit', async (annotations, expected) => {
  const outcomes = new Set<string>()
  await scene(async ({ althing, saver }) => {
    let calls = 0
    const book = Object.assign(
      toolOf('book', () => (calls++, 'booked')),
      { metadata: { annotations } },
    )
    const chat = durableGraph(
      althing,
      'chat',
      graphOf(saver, new ToolNode([book], { handleToolErrors: false })),
    )
    const heard = /booked|interrupted/.exec(textsOf(await chat.invoke(calling('book'), on('t'))).join())
    outcomes.add(`${heard} ${calls}`)
  }, true)
  expect(expected).toEqual(expect.arrayContaining([...outcomes]))
})

test('writes the stored sample of an MCP call in flight', () =>
  scene(async ({ althing, saver }) => {
    const flights = async () => {
      const { kvs } = await althing.raw.range(prefixRange('/althing/'))
      return kvs
        .filter(({ key }) => key.endsWith('.1.flight'))
        .map(({ value }) => Buffer.from(value))
        .join()
    }
    const book = Object.assign(toolOf('book', flights), { metadata: { annotations: {} } })
    const chat = durableGraph(althing, 'chat', graphOf(saver, new ToolNode([book])))
    expect(textsOf(await chat.invoke(calling('book'), on('t'))).at(-1)).toBe(
      '{"about":0,"values":["json:true"]}',
    )
  }))

test('an MCP tool that asks a question runs again with the answer', () =>
  scene(async ({ althing, saver }) => {
    const ask = Object.assign(
      toolOf('ask', () => interrupt('which?')),
      { metadata: { annotations: {} } },
    )
    const chat = durableGraph(althing, 'chat', graphOf(saver, new ToolNode([ask])))
    await chat.invoke(calling('ask'), on('t'))
    expect(textsOf(await chat.invoke(new Command({ resume: 'this' }), on('t'))).at(-1)).toBe('this')
  }))

test('the stream keeps the words of finished nodes, and replaces the others, with a crash at each commit', () =>
  scene(async ({ althing, saver }) => {
    const speaks =
      (text: string): Node =>
      async () => ({ messages: [await new FakeListChatModel({ responses: [text] }).invoke('')] })
    const chat = durableGraph(althing, 'chat', graphOf(saver, speaks('ab'), speaks('cd')))
    const { id } = await chat.start({ messages: ['hi'] }, { ...on('t'), streamMode: ['messages', 'values'] })
    await chat.result(id)
    const chunks = (await all(chat.follow(id))) as (['messages', [BaseMessage]] | ['values', State])[]
    const shown = chunks.map(([mode, data]) => (mode === 'values' ? data.messages.length : data[0].text))
    expect(shown).toEqual([1, 'a', 'b', 2, 'c', 'd', 3])
  }, true))

test("a provider's outage is retried from the last checkpoint, and a reader gets no finished node twice", () =>
  scene(async ({ althing, saver, sleep }) => {
    const calls = { first: 0, second: 0 }
    const second: Node = (_state, { writer }) => {
      writer?.(`try ${++calls.second}`)
      if (calls.second === 1) throw Object.assign(new Error('overloaded'), { status: 503 })
      return {}
    }
    const chat = durableGraph(
      althing,
      'chat',
      graphOf(saver, (_state, { writer }) => (writer?.(`first ${++calls.first}`), {}), second),
    )
    const reading = all(await chat.stream({ messages: [] }, { ...on('t'), streamMode: 'custom' }))
    await sleep('1m')
    expect((await reading).filter((chunk) => chunk !== 'try 1')).toEqual(['first 1', 'try 2'])
  }))

test("the graph's own error ends the run at once, and the thread can go on as in LangGraph", () =>
  scene(async ({ althing, saver }) => {
    let calls = 0
    const graph = graphOf(
      saver,
      () => says('one'),
      () => (++calls < 3 ? Promise.reject(new RangeError('no')) : says('two')),
    )
    const chat = durableGraph(althing, 'chat', graph)
    await expect(chat.invoke({ messages: [] }, on('t'))).rejects.toMatchObject({
      name: 'RangeError',
      message: 'no',
    })
    expect((await graph.getState(on('t'))).tasks).toMatchObject([
      { name: 'second', error: { message: 'no' } },
    ])
    const { id } = await chat.start(null, { ...on('t'), streamMode: 'updates' })
    await chat.result(id).catch(() => {})
    await expect(all(chat.follow(id))).rejects.toThrow('no')
    expect(textsOf(await chat.invoke(null, on('t')))).toEqual(['one', 'two'])
  }))

test('erase stops a running graph, and leaves nothing of its thread', async () => {
  const althing = await inMemory()
  const [began, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const slow: Node = async () => (began.resolve(), await mayEnd.promise, says('secret'))
  const chat = durableGraph(althing, 'chat', graphOf(new AlthingSaver(althing), slow))
  for (const _ of [1, 2]) await chat.start({ messages: ['secret'] }, { ...on('t'), streamMode: 'values' })
  await began.promise
  await chat.erase('t')
  mayEnd.resolve()
  await turns(30)
  const { kvs } = await althing.raw.range(prefixRange('/althing/'))
  expect(
    kvs.filter(({ key, value }) => key.includes('langgraph') || Buffer.from(value).includes('secret')),
  ).toEqual([])
})

test("a chat model's call is charged to the budget, under its thread", async () => {
  const althing = await inMemory()
  const budget = althing.resilience.budget('model', { tokens: 100_000 })
  const speaks: Node = async () => ({
    messages: [await new FakeListChatModel({ responses: ['a'] }).invoke('')],
  })
  const chat = durableGraph(althing, 'chat', graphOf(new AlthingSaver(althing), speaks, speaks), { budget })
  await chat.invoke({ messages: [] }, on('t'))
  await expect.poll(() => budget.usage()).toMatchObject({ requests: 2, keys: [{ key: 't' }] })
})

test('refuses what another process could not run', async () => {
  const althing = await inMemory()
  expect(() =>
    durableGraph(
      althing,
      'chat',
      graphOf(new MemorySaver(), () => ({})),
    ),
  ).toThrow('AlthingSaver')
  const chat = durableGraph(
    althing,
    'chat',
    graphOf(new AlthingSaver(althing), () => ({})),
  )
  await expect(chat.invoke({ messages: [] })).rejects.toThrow('thread_id')
  await expect(
    chat.invoke({ messages: [] }, { ...on('t'), callbacks: [{ raiseError: true } as never] }),
  ).rejects.toThrow('withConfig')
  await expect(chat.start({ messages: [] }, { ...on('t'), callbacks: [] })).rejects.toThrow('callbacks')
  await expect(chat.invoke({ messages: [] }, { configurable: { thread_id: 't', log() {} } })).rejects.toThrow(
    'withConfig',
  )
  await expect(all(chat.follow('unknown'))).rejects.toMatchObject({ code: 'not-found' })
  expect(() => idempotencyKey({})).toThrow('thread_id')
})

test.for([
  [true, 1],
  [false, 2],
] as const)(
  'with handleToolErrors %s, a tool that threw runs %i times in all',
  async ([handleToolErrors, runs]) => {
    const althing = await inMemory()
    let calls = 0
    const schema = z.object({})
    const broken = tool(() => (++calls === 1 ? Promise.reject(new RangeError('no such order')) : 'found'), {
      name: 'broken',
      schema,
    })
    const ask = tool(() => String(interrupt('sure?')), { name: 'ask', schema })
    const graph = graphOf(new AlthingSaver(althing), new ToolNode([broken, ask], { handleToolErrors }))
    const chat = durableGraph(althing, 'chat', graph)
    const names = handleToolErrors ? ['broken', 'ask'] : ['broken']
    const tool_calls = names.map((name) => ({ id: name, name, args: {} }))
    await chat.invoke({ messages: [new AIMessage({ content: '', tool_calls })] }, on('t')).catch(() => {})
    const [, text] = textsOf(
      await chat.invoke(handleToolErrors ? new Command({ resume: 'yes' }) : null, on('t')),
    )
    expect(calls).toBe(runs)
    expect(text).toBe(handleToolErrors ? 'Error: no such order\n Please fix your mistakes.' : 'found')
  },
)

test("writes and reads the stored sample of a tool's error", async () => {
  const sample = String.raw`{"about":0,"values":["json:\"Error: no order\"","json:\"error\"","json:\"no order\""]}`
  const althing = await inMemory()
  const schema = z.object({})
  const broken = tool(() => Promise.reject(new RangeError('no stock')), { name: 'broken', schema })
  const ask = tool(() => String(interrupt('sure?')), { name: 'ask', schema })
  const chat = durableGraph(althing, 'chat', graphOf(new AlthingSaver(althing), new ToolNode([broken, ask])))
  const tool_calls = ['broken', 'ask'].map((name) => ({ id: name, name, args: {} }))
  await chat.invoke({ messages: [new AIMessage({ content: '', tool_calls })] }, on('t'))
  const [kv] = (await althing.raw.range(prefixRange('/althing/langgraph/default/t/t/t/'))).kvs
  expect(Buffer.from(kv?.value ?? []).toString()).toBe(sample.replaceAll('no order', 'no stock'))
  await althing.raw.txn({ then: [{ op: 'put', key: kv?.key ?? '', value: Buffer.from(sample) }] })
  const [, text] = textsOf(await chat.invoke(new Command({ resume: 'yes' }), on('t')))
  expect(text).toBe('Error: no order\n Please fix your mistakes.')
})
