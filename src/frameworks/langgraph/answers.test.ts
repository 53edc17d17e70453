import { Command, interrupt, MessagesAnnotation, START, StateGraph } from '@langchain/langgraph'
import { beforeAll, expect, test } from 'vitest'
import {
  graphOf,
  inMemory,
  type Node,
  on,
  type Saver,
  says,
  scene,
  textsOf,
  turnOffLangSmith,
} from './graph-scene.test-support.ts'
import { AlthingSaver, durableGraph } from './index.ts'

beforeAll(turnOffLangSmith)

const thread = on('t')
const conflict = { code: 'conflict', message: expect.stringContaining('was not applied') }
const approval = () => new Command<unknown, never, never>({ resume: 'yes' })
const asks =
  (what: string): Node =>
  () =>
    says(`${what} ${interrupt(`${what}?`)}`)
const askedIn = (output: unknown) =>
  (output as { __interrupt__?: { id: string; value: string }[] }).__interrupt__ ?? []
const sideBySide = (checkpointer: Saver, left: Node, right: Node) =>
  new StateGraph(MessagesAnnotation)
    .addNode({ left, right })
    .addEdge(START, 'left')
    .addEdge(START, 'right')
    .compile({ checkpointer })

/** A point in a node at which it waits for the test. */
function gate() {
  const reached = Promise.withResolvers<void>()
  const opened = Promise.withResolvers<void>()
  return { reached: reached.promise, open: opened.resolve, pass: () => (reached.resolve(), opened.promise) }
}

test.for(['small', 'receipt'])(
  'a second click during the node %s does not approve the next payment',
  async (slow) => {
    const althing = await inMemory()
    const { reached, open, pass } = gate()
    const step =
      (name: string, node: Node): Node =>
      async (state, config) => {
        const update = await node(state, config)
        if (name === slow) await pass()
        return update
      }
    const graph = new StateGraph(MessagesAnnotation)
      .addSequence({
        small: step('small', asks('small')),
        receipt: step('receipt', () => ({})),
        large: asks('large'),
      })
      .addEdge(START, 'small')
      .compile({ checkpointer: new AlthingSaver(althing) })
    const chat = durableGraph(althing, 'chat', graph)
    await chat.invoke({ messages: [] }, thread)
    const first = chat.invoke(approval(), thread)
    await reached
    const { id } = await chat.start(new Command({ resume: 'again', update: says('noted') }), thread)
    open()
    expect(askedIn(await first)).toMatchObject([{ value: 'large?' }])
    await expect(chat.result(id)).rejects.toMatchObject(conflict)
    expect(textsOf(await chat.invoke(new Command({ resume: 'no' }), thread))).toEqual([
      'small yes',
      'large no',
    ])
  },
)

test("an answer with the id of a node's first question does not answer its second, with a crash at each commit", () =>
  scene(async ({ althing, saver }) => {
    const chat = durableGraph(
      althing,
      'chat',
      graphOf(saver, () => says(`${interrupt('a?')} ${interrupt('b?')}`)),
    )
    const [first] = askedIn(await chat.invoke({ messages: [] }, thread))
    const click = () => chat.invoke(new Command({ resume: { [first?.id ?? '']: 'yes' } }), thread)
    await click()
    await expect(click()).rejects.toMatchObject(conflict)
    expect(textsOf(await chat.invoke(new Command({ resume: 'no' }), thread))).toEqual(['yes no'])
  }, true))

test('a second resume does not pass the next breakpoint', async () => {
  const althing = await inMemory()
  const { reached, open, pass } = gate()
  const graph = graphOf(
    new AlthingSaver(althing),
    async () => (await pass(), says('one')),
    () => says('two'),
  )
  const chat = durableGraph(althing, 'chat', graph)
  const config = { ...thread, interruptBefore: ['first', 'second'] as ('first' | 'second')[] }
  await chat.invoke({ messages: [] }, config)
  await chat.start(null, config)
  await reached
  const { id } = await chat.start(null, config)
  open()
  await expect(chat.result(id)).rejects.toMatchObject(conflict)
  expect((await graph.getState(thread)).next).toEqual(['second'])
  expect(textsOf(await chat.invoke(null, config))).toEqual(['one', 'two'])
})

test('a streamed question can be answered before its run ends, and the answer is not for a later one', async () => {
  const althing = await inMemory()
  const { open, pass } = gate()
  const late: Node = async (state, config) => (await pass(), await asks('late')(state, config))
  const chat = durableGraph(althing, 'chat', sideBySide(new AlthingSaver(althing), asks('early'), late))
  let id = ''
  for await (const chunk of await chat.stream({ messages: [] }, thread)) {
    if (askedIn(chunk)[0]?.value !== 'early?') continue
    ;({ id } = await chat.start(approval(), thread))
    open()
  }
  const output = await chat.result(id)
  expect([textsOf(output), askedIn(output)]).toMatchObject([['early yes'], [{ value: 'late?' }]])
})

test('an answer whose node fails can be sent again, and a message during the payment comes after its result', async () => {
  const althing = await inMemory()
  const { reached, open, pass } = gate()
  let isDown = true
  let payments = 0
  const pay: Node = async ({ messages }) => {
    if (messages.length > 1) return says('bye')
    interrupt('pay?')
    if (isDown) throw new Error('no connection')
    await pass()
    return says(`receipt ${++payments}`)
  }
  const builder = new StateGraph(MessagesAnnotation).addNode({ pay }).addEdge(START, 'pay')
  const chat = durableGraph(althing, 'chat', builder.compile({ checkpointer: new AlthingSaver(althing) }))
  const [question] = askedIn(await chat.invoke({ messages: ['pay'] }, thread))
  const approve = () => chat.invoke(new Command({ resume: { [question?.id ?? '']: true } }), thread)
  await expect(approve()).rejects.toThrow('no connection')
  isDown = false
  const paying = approve()
  await Promise.race([reached, paying])
  const { id } = await chat.start({ messages: ['and now?'] }, thread)
  open()
  expect(textsOf(await chat.result(id))).toEqual(['pay', 'receipt 1', 'and now?', 'bye'])
  await expect(approve()).rejects.toMatchObject(conflict)
})

test('a streamed breakpoint can be passed before its run ends', async () => {
  const althing = await inMemory()
  const { open, pass } = gate()
  const holdsEnd = { handleChainEnd: (...[, , parent]: unknown[]) => parent ?? pass(), awaitHandlers: true }
  const graph = graphOf(new AlthingSaver(althing), () => says('one')).withConfig({ callbacks: [holdsEnd] })
  const chat = durableGraph(althing, 'chat', graph)
  let id = ''
  for await (const _ of await chat.stream({ messages: [] }, { ...thread, interruptBefore: ['first'] })) {
    ;({ id } = await chat.start(null, thread))
    open()
  }
  expect(textsOf(await chat.result(id))).toEqual(['one'])
})

test('two people answer parallel questions at once, and a repeated answer is refused', async () => {
  const althing = await inMemory()
  const chat = durableGraph(
    althing,
    'chat',
    sideBySide(new AlthingSaver(althing), asks('left'), asks('right')),
  )
  const [left, right] = askedIn(await chat.invoke({ messages: [] }, thread))
  const ids: string[] = []
  for (const asked of [left, left, right])
    ids.push((await chat.start(new Command({ resume: { [asked?.id ?? '']: asked?.value } }), thread)).id)
  await expect(chat.result(ids[1] as string)).rejects.toMatchObject(conflict)
  expect(textsOf(await chat.result(ids[2] as string))).toEqual(['left left?', 'right right?'])
})

test('a resume that names an earlier checkpoint answers its question again', async () => {
  const althing = await inMemory()
  const graph = graphOf(new AlthingSaver(althing), asks('small'), asks('large'))
  const chat = durableGraph(althing, 'chat', graph)
  await chat.invoke({ messages: [] }, thread)
  const { config } = await graph.getState(thread)
  await chat.invoke(approval(), thread)
  const output = await chat.invoke(approval(), config)
  expect([textsOf(output), askedIn(output)]).toMatchObject([['small yes'], [{ value: 'large?' }]])
})

test('stored resumes finish: one for another pause is refused, and one without its pause answers', async () => {
  const althing = await inMemory()
  const chat = durableGraph(althing, 'chat', graphOf(new AlthingSaver(althing), asks('small')))
  await chat.invoke({ messages: [] }, thread)
  const call = { items: [`json:${JSON.stringify(thread)}`, 'json:{"resume":"yes"}', 'json:"command"'] }
  const run = async (fields: object) => {
    const request = { threadId: 't', isStream: false, hasAnswer: true, call, ...fields }
    return await chat.result((await chat.runs.start(request, { key: 't' })).id)
  }
  const seen = { run: 'r/earlier', interrupts: ['0123456789abcdef0123456789abcdef'] }
  await expect(run({ seen, mayPack: true })).rejects.toMatchObject(conflict)
  expect(textsOf(await run({}))).toEqual(['small yes'])
})
