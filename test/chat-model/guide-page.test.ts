// The guide's page, with the SDK's own client, behind a network that fails.
import { setTimeout as sleep } from 'node:timers/promises'
import {
  APICallError,
  convertToModelMessages,
  isStepCount,
  isToolUIPart,
  jsonSchema,
  lastAssistantMessageIsCompleteWithToolCalls,
  streamText,
  tool,
  type UIMessage,
} from 'ai'
import { expect, onTestFinished, test, vi } from 'vitest'
import { browserOf } from '../../docs/examples/ai-chat/browser.ts'
import { useConversation } from '../../docs/examples/ai-chat/page-after.ts'
import { open } from '../../src/blocks/althing.ts'
import { ChatPage, type Route } from '../../src/frameworks/ai/chat-page.test-support.ts'
import { openChat } from '../../src/frameworks/ai/index.ts'
import {
  call,
  finish,
  heardIn,
  modelOf,
  outline,
  text,
} from '../../src/frameworks/ai/turn-scene.test-support.ts'

const patient = { timeout: 20_000 }

/** The question names a tool to call, or `refuse`. Words after the first, and `mail`, wait for the gate. */
async function site() {
  const althing = await open('memory:', { logger: { log() {} } })
  onTestFinished(() => althing.close())
  const [gate, requests, saved] = [Promise.withResolvers<void>(), [] as string[], [] as UIMessage[]]
  const model = modelOf(async function* (request) {
    const asked = /"text":"(\w+)"/.exec(
      JSON.stringify(request.prompt.findLast(({ role }) => role === 'user')),
    )?.[1]
    if (asked === 'refuse')
      throw new APICallError({ message: '', url: '', requestBodyValues: {}, statusCode: 400 })
    if ((asked === 'mail' || asked === 'look') && heardIn(request).length === 0)
      return yield* [call('1', asked), finish('tool-calls')]
    if (asked !== 'look') yield* text('Hel').slice(0, 2)
    await gate.promise
    yield* [...text('lo').slice(asked === 'look' ? 0 : 1), finish()]
  })
  let mails = 0
  const toolOf = (execute: () => Promise<unknown>) =>
    tool({ inputSchema: jsonSchema({ type: 'object' }), execute })
  const tools = { mail: toolOf(() => (mails++, gate.promise)), look: toolOf(async () => 1) }
  const server = openChat(althing, 'chat', {
    answer: async ({ messages, durable }) =>
      streamText({
        ...durable({ model, tools, toolApproval: { mail: 'user-approval' }, onError() {} }),
        messages: await convertToModelMessages(messages),
        stopWhen: isStepCount(5),
      }).toUIMessageStream(),
    onEnd: ({ messages }) => void saved.splice(0, Infinity, ...messages),
  })
  const network = { before: (_request: Request): Promise<Response | void> => Promise.resolve(), cut() {} }
  const route: Route = async (request) => {
    requests.push(request.method)
    const response = (await network.before(request)) ?? (await server.handle(request, { user: 'ada' }))
    const wire = new TransformStream({
      start: (out) => void (network.cut = () => out.error(new TypeError('network error'))),
    })
    return new Response(response.body?.pipeThrough(wire), response)
  }
  async function load() {
    const page = useConversation(browserOf(route), 'chat-1', structuredClone(saved))
    await sleep(50)
    requests.length = 0
    return { ...page, shown: () => outline(page.chat.lastMessage as UIMessage) }
  }
  return { ...(await load()), load, gate, requests, saved, model, network, route, mails: () => mails }
}

test('the page resumes once a server that was away is back', async () => {
  const { chat, shown, network, gate, requests } = await site()
  void chat.sendMessage({ text: 'Hi' })
  await vi.waitFor(() => expect(shown()).toEqual(['Hel']), patient)
  const troubles = [
    () => Promise.reject(new TypeError('fetch failed')),
    async () => new Response('', { status: 502 }),
  ]
  network.before = async () => await troubles.shift()?.()
  network.cut()
  gate.resolve()
  await vi.waitFor(() => expect([shown(), chat.status]).toEqual([['Hello'], 'ready']), patient)
  expect([requests, chat.messages.length]).toEqual([['POST', 'GET', 'GET', 'GET'], 2])
})

test('a failed turn, a refused POST and a lost POST each keep their error', async () => {
  const sites = await Promise.all([site(), site(), site()])
  sites[1].network.before = async () => new Response('quota', { status: 429 })
  sites[2].network.before = () => Promise.reject(new TypeError('fetch failed'))
  await Promise.all(sites.map(({ chat }) => chat.sendMessage({ text: 'refuse' })))
  await sleep(1_200)
  for (const { chat, requests } of sites) expect([chat.status, requests]).toEqual(['error', ['POST']])
})

test('a Stop that overtakes its POST saves the question, and holds up no later request', async () => {
  const { chat, stop, network, model, saved, gate, shown } = await site()
  const upload = Promise.withResolvers<void>()
  network.before = async ({ method }) => (method === 'POST' ? await upload.promise : undefined)
  const sent = chat.sendMessage({ text: 'Hi' })
  await expect.poll(() => chat.status).toBe('submitted')
  await stop()
  upload.resolve()
  await sent
  expect([chat.status, model.doStreamCalls.length, saved.map(outline)]).toEqual(['ready', 0, [['Hi'], []]])
  expect(chat.messages.map(({ id }) => id)).toEqual(saved.map(({ id }) => id))
  gate.resolve()
  await chat.regenerate()
  expect(shown()).toEqual(['Hello'])
  await stop()
  await chat.sendMessage({ text: 'Again' })
  expect(shown()).toEqual(['Hello'])
})

test('a Stop without a message reaches a POST that is uploading, and no later one', async () => {
  const { route, gate, model } = await site()
  const url = 'http://127.0.0.1/api/chat'
  const json = JSON.stringify({
    id: 'chat-1',
    message: { id: 'm', role: 'user', parts: [{ type: 'text', text: 'Hi' }] },
  })
  const upload = new TransformStream<Uint8Array, Uint8Array>()
  const posted = route(new Request(url, { method: 'POST', body: upload.readable, duplex: 'half' }))
  await sleep(20)
  await route(new Request(`${url}/chat-1/stream`, { method: 'DELETE' }))
  await new Blob([json]).stream().pipeTo(upload.writable)
  expect([await (await posted).text(), model.doStreamCalls]).toEqual([
    expect.stringContaining('interrupted'),
    [],
  ])
  gate.resolve()
  await route(new Request(`${url}/chat-1/stream`, { method: 'DELETE' }))
  expect(await (await route(new Request(url, { method: 'POST', body: json }))).text()).toContain('"stop"')
})

test("after Stop between a tool's result and the next word, the page sends nothing", async () => {
  const { route, stop, requests, model } = await site()
  const [answer, silence] = [model.doStream, Promise.withResolvers<void>()]
  model.doStream = (request) =>
    heardIn(request).length === 0 ? answer(request) : (silence.resolve(), new Promise(() => {}))
  const page = new ChatPage(route, { sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithToolCalls })
  const sent = page.sendMessage({ text: 'look' })
  await silence.promise
  await expect.poll(() => outline(page.lastMessage as UIMessage)).toEqual(['1 output-available'])
  await Promise.all([stop(), sent])
  expect([page.status, requests]).toEqual(['ready', ['POST', 'DELETE']])
})

test('after Stop during an approved tool, no page sends anything, and the conversation goes on', async () => {
  const { chat, stop, shown, load, requests, saved, gate, mails } = await site()
  await chat.sendMessage({ text: 'mail' })
  await chat.addToolApprovalResponse({
    id: chat.lastMessage?.parts.find(isToolUIPart)?.approval?.id ?? '',
    approved: true,
  })
  await expect.poll(mails).toBe(1)
  await stop()
  await sleep(100)
  expect([chat.status, shown(), requests]).toEqual(['ready', ['1 output-error'], ['POST', 'POST', 'DELETE']])
  const reloaded = await load()
  await sleep(100)
  expect([requests, chat.messages, reloaded.chat.messages]).toEqual([[], saved, saved])
  gate.resolve()
  await reloaded.chat.sendMessage({ text: 'Hi' })
  expect([reloaded.shown(), mails()]).toEqual([['Hello'], 1])
})
