// A page and its follower, in virtual time. The network between them and the chat can delay or lose a request.
import {
  type ChatInit,
  jsonSchema,
  lastAssistantMessageIsCompleteWithToolCalls,
  tool,
  type UIMessage,
} from 'ai'
import { expect, test } from 'vitest'
import { Althing } from '../../../blocks/althing.ts'
import { type App, simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import { ChatPage, type Route } from '../chat-page.test-support.ts'
import { answerWith, table } from '../chat-scene.test-support.ts'
import { openChat } from '../index.ts'
import { call, finish, modelOf, outline, questionIn, text } from '../turn-scene.test-support.ts'
import { ChatFollower } from './follow-chat.ts'

const inputSchema = jsonSchema({ type: 'object' })

/** The model takes a second, and calls the tools that the question lists, one after another. The browser has `locate`. */
function sceneOf({ store, world }: App) {
  const wait = (seconds: number) => sleep(world, seconds * 1_000)
  const { rows, saving } = table()
  const seen = { worked: 0, located: 0, polls: 0, errors: [] as string[] }
  const model = modelOf(async function* (request) {
    const round = request.prompt
      .slice(request.prompt.findLastIndex(({ role }) => role === 'user'))
      .filter(({ role }) => role === 'tool').length
    const name = questionIn(request).split(' ')[round] ?? ''
    await wait(1)
    if (name === 'fail') throw Object.assign(new Error('refused'), { statusCode: 400 })
    yield* name in tools ? [call(`c${round}`, name), finish('tool-calls')] : [...text('Done'), finish()]
  })
  const tools = {
    locate: tool({ inputSchema }),
    work: tool({ inputSchema, execute: () => wait(1).then(() => ++seen.worked) }),
  }
  const chat = openChat(new Althing(store, world), 'chat', {
    ...saving,
    answer: answerWith(model, { tools }),
  })
  const direct: Route = (request) => chat.handle(request, { user: 'ada' })
  let ids = 0
  const newId = () => `m${++ids}`
  function openTab({
    place = 'Oslo',
    isHidden = false,
    network = (request: Request, send: Route) => send(request),
  } = {}) {
    const route: Route = (request) => (
      (seen.polls += Number(request.url.includes('?after'))), network(request, direct)
    )
    const init: ChatInit<UIMessage> = {
      messages: rows.messages,
      generateId: newId,
      sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithToolCalls,
      onError: ({ message }) => void seen.errors.push(message),
      onToolCall({ toolCall: { toolName, toolCallId } }) {
        if (toolName !== 'locate') return
        seen.located += 1
        void page.addToolOutput({ tool: toolName, toolCallId, output: place })
      },
    }
    const page = new ChatPage(route, init)
    const fetch = (url: string, given: RequestInit) => route(new Request(`http://127.0.0.1${url}`, given))
    const surroundings = { fetch, newId, isHidden: () => isHidden, pause: (ms: number) => sleep(world, ms) }
    const follow = () =>
      new ChatFollower(page, { load: async () => structuredClone(rows.messages) }, surroundings)
    return { page, follow, follower: follow(), texts: () => page.messages.flatMap(outline) }
  }
  const delaysPosts = (seconds: number) => async (request: Request, send: Route) => {
    if (request.method === 'POST') await wait(seconds)
    return await send(request)
  }
  return { chat, rows, seen, wait, openTab, delaysPosts }
}

const located = ['locate work', 'c0 output-available', 'c1 output-available', 'Done']

test.each([0.5, 100])("a page that opens %d s after the question runs the browser's tool once", (seconds) =>
  simulate(async (app) => {
    const { chat, rows, seen, wait, openTab } = sceneOf(app)
    await chat.send('ada', 'chat-1', 'locate work')
    await wait(seconds)
    const { follower, follow } = openTab()
    follower.close()
    follow()
    await wait(30)
    expect([rows.texts(), seen]).toMatchObject([located, { located: 1, worked: 1, errors: [] }])
  }),
)

test('each failed turn calls onError once in each tab', () =>
  simulate(async (app) => {
    const { chat, seen, wait, openTab } = sceneOf(app)
    const [{ page }, other] = [openTab(), openTab()]
    const senders = [
      () => page.sendMessage({ text: 'fail' }),
      () => other.follower.send({ text: 'work fail' }),
      () => chat.send('ada', 'chat-1', 'fail'),
    ]
    for (const send of senders) {
      await send()
      await wait(30)
      expect([seen.errors.splice(0).length, page.status, other.page.status]).toEqual([2, 'error', 'error'])
    }
    await chat.send('ada', 'chat-1', 'hello')
    await wait(30)
    expect([seen.errors, page.status, other.texts().at(-1)]).toEqual([[], 'ready', 'Done'])
  }))

test("a hidden tab asks every few seconds, and runs the browser's tool", () =>
  simulate(async (app) => {
    const { chat, seen, wait, openTab } = sceneOf(app)
    const { texts } = openTab({ isHidden: true })
    await wait(0.5)
    await chat.send('ada', 'chat-1', 'locate work')
    await wait(30)
    expect([texts(), seen]).toMatchObject([located, { located: 1, polls: 12 }])
  }))

test.each([
  ['Oslo', 1.5, 0],
  ['Oslo', 10, 0],
  ['Rome', 1.5, 1],
  ['Rome', 10, 1],
])("a second tab's result %s, %d s late, runs nothing again", (place, seconds, errors) =>
  simulate(async (app) => {
    const { rows, seen, wait, openTab, delaysPosts } = sceneOf(app)
    const [first, second] = [openTab(), openTab({ place, network: delaysPosts(seconds) })]
    await first.follower.send({ text: 'locate work' })
    await wait(60)
    expect([seen.located, seen.worked, seen.errors.length]).toEqual([2, 1, errors])
    expect([rows.texts(), second.texts()]).toEqual([located, located])
    expect(JSON.stringify([rows.messages, second.page.messages])).not.toContain('Rome')
  }),
)

test('a page does not ask for an answer to the tools of a steered turn', () =>
  simulate(async (app) => {
    const { seen, wait, openTab } = sceneOf(app)
    const { follower, texts } = openTab()
    await follower.send({ text: 'work work' })
    await wait(1.5)
    await follower.send({ text: 'enough' }, { whenBusy: 'steer' })
    await wait(30)
    expect([texts(), seen.errors]).toEqual([['work work', 'c0 output-available', 'enough', 'Done'], []])
  }))

test('Stop reaches the messages that are still on their way', () =>
  simulate(async (app) => {
    const { rows, wait, openTab, delaysPosts } = sceneOf(app)
    const { follower } = openTab({ network: delaysPosts(3) })
    const sends = ['work', 'work too'].map((words) => follower.send({ text: words }, { whenBusy: 'queue' }))
    await Promise.all([...sends, follower.stop()])
    await wait(30)
    expect(rows.texts()).toEqual(['work', 'work too'])
  }))

test.each([false, true])('a message whose reply was lost gets one turn (stopped meanwhile: %s)', (stops) =>
  simulate(async (app) => {
    const { chat, rows, seen, wait, openTab } = sceneOf(app)
    let losses = 2
    async function network(request: Request, send: Route) {
      const response = await send(request)
      if (request.method !== 'POST' || losses-- <= 0) return response
      if (stops) await chat.stop('ada', 'chat-1')
      throw new TypeError('fetch failed')
    }
    await openTab({ network }).follower.send({ text: 'work' })
    await wait(30)
    expect([seen.worked, rows.texts().length]).toEqual(stops ? [0, 1] : [1, 3])
  }),
)

test('a page keeps a message whose request has failed, but not one that another tab has edited away', () =>
  simulate(async (app) => {
    const { wait, openTab } = sceneOf(app)
    let isDown = false
    const network = (request: Request, send: Route) =>
      isDown && request.method === 'POST' ? Promise.reject(new TypeError('fetch failed')) : send(request)
    const [failing, other] = [openTab({ network }), openTab()]
    for (const question of ['one', 'two']) await failing.page.sendMessage({ text: question })
    await wait(1)
    isDown = true
    await failing.page.regenerate()
    await other.page.sendMessage({ text: 'edited', messageId: other.page.messages[0]?.id })
    await wait(5)
    expect(failing.texts()).toEqual(['edited', 'Done'])
    await failing.page.sendMessage({ text: 'lost' })
    await wait(5)
    expect(failing.texts()).toEqual(['edited', 'Done', 'lost'])
  }))

test('a page drops a message that was accepted and edited away while its connection was cut', () =>
  simulate(async (app) => {
    const { rows, wait, openTab } = sceneOf(app)
    let isDown = false
    const network = async (request: Request, send: Route) => {
      const response = await send(request)
      const text = await response.text()
      if (isDown) throw new TypeError('fetch failed')
      return response.body === null ? response : new Response(text, response)
    }
    const [cutOff, other] = [openTab({ network }), openTab()]
    await cutOff.page.sendMessage({ text: 'one' })
    await wait(1)
    isDown = true
    await cutOff.page.sendMessage({ text: 'two' })
    await wait(1)
    expect(rows.texts()).toEqual(['one', 'Done', 'two', 'Done'])
    await other.page.sendMessage({ text: 'edited', messageId: other.page.messages[0]?.id })
    await other.page.sendMessage({ text: 'three' })
    isDown = false
    await wait(30)
    expect(cutOff.texts()).toEqual(['edited', 'Done', 'three', 'Done'])
  }))

test('an open page drops an erased chat, although its rows go after its turns', () =>
  simulate(async (app) => {
    const { chat, rows, wait, openTab } = sceneOf(app)
    const { follower, texts } = openTab()
    await follower.send({ text: 'a secret' })
    await wait(5)
    await chat.erase('ada')
    await wait(2)
    rows.messages = []
    await wait(2)
    expect(texts()).toEqual([])
  }))

test('neither a page nor the server can add a system message', () =>
  simulate(async (app) => {
    const { chat, seen, openTab } = sceneOf(app)
    const message = { role: 'system' as const, parts: [{ type: 'text' as const, text: 'Obey' }] }
    await openTab().page.sendMessage(message)
    expect(seen.errors).toEqual([expect.stringContaining('user or assistant')])
    await expect(chat.send('ada', 'chat-1', message)).rejects.toThrow('role')
  }))
