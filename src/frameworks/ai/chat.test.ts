// test/chat-model compares generated chats with the SDK alone. These tests cover what the SDK alone cannot do.
import { setTimeout as sleep } from 'node:timers/promises'
import {
  APICallError,
  createUIMessageStream,
  isStepCount,
  isToolUIPart,
  jsonSchema,
  smoothStream,
  streamText,
  tool,
  toolSearch,
  type UIMessage,
} from 'ai'
import { expect, expectTypeOf, test } from 'vitest'
import type { ChatTurn } from './chat-options.ts'
import { ChatPage } from './chat-page.test-support.ts'
import { answerWith, chatOf, lastOf, slowModel } from './chat-scene.test-support.ts'
import { durableStream, stepOf } from './index.ts'
import type { Model, Part } from './model-reply.ts'
import {
  call,
  callingModel,
  finish,
  heardIn,
  messageOf,
  modelOf,
  outline,
  roundOf,
  scene,
  text,
} from './turn-scene.test-support.ts'

const inputSchema = jsonSchema({ type: 'object' })
const toolOf = (execute: () => unknown) => tool({ inputSchema, execute: async () => await execute() })
const refusal = (statusCode: number) =>
  new APICallError({ message: `status ${statusCode}`, url: '', requestBodyValues: {}, statusCode })
const approvalIn = ({ lastMessage }: ChatPage): string =>
  lastMessage?.parts.findLast(isToolUIPart)?.approval?.id ?? ''

const question = (text: string) => ({
  id: 'chat-1',
  messages: [{ id: 'm1', role: 'user', parts: [{ type: 'text', text }] }],
})

test('a repeated POST joins a running turn, and a completed one only with its key', async () => {
  let calls = 0
  const { send, route, page, endings } = await chatOf({
    answer: answerWith(modelOf(() => [...text(`answer ${++calls}`), finish()])),
  })
  const ask = async (text: string) => /answer \d/.exec(await (await send('POST', question(text))).text())?.[0]
  expect(await Promise.all([ask('Paris'), ask('Paris')])).toEqual(['answer 1', 'answer 1'])
  expect(await ask('Paris')).toBe('answer 2')
  const keyed = {
    method: 'POST',
    body: JSON.stringify(question('Paris')),
    headers: { 'idempotency-key': '1' },
  }
  for (const _ of [1, 2])
    expect(await (await route(new Request('http://127.0.0.1/api/chat', keyed))).text()).toContain('answer 3')
  await page.sendMessage({ text: 'Oslo' })
  await page.regenerate()
  await page.regenerate()
  expect([lastOf(page), endings.length]).toEqual([['answer 6'], 6])
})

test("a request never reaches another user's turn", async () => {
  const { model, gate } = slowModel()
  const { send, endings } = await chatOf({ answer: answerWith(model) })
  const ada = await send('POST', question('Hi'))
  expect((await send('GET', undefined, 'eve')).status).toBe(204)
  await send('DELETE', undefined, 'eve')
  const eve = await send('POST', question('Hi'), 'eve')
  gate.resolve()
  await Promise.all([ada.text(), eve.text()])
  expect(endings.map(({ user, state }) => `${user} ${state}`).sort()).toEqual([
    'ada completed',
    'eve completed',
  ])
})

test.each(['Stop', 'the next message', 'an operator'])(
  'after %s, the words so far are handed over once',
  async (cause) => {
    const { model } = slowModel()
    const { chat, send, page, endings, turns } = await chatOf({ answer: answerWith(model) })
    const sent = page.sendMessage({ text: 'Hi' })
    await expect.poll(() => lastOf(page)).toEqual(['Hel'])
    if (cause === 'an operator') await chat.turns.cancel((await turns())[0]?.id ?? '')
    else await (cause === 'Stop' ? send('DELETE') : send('POST', question('Another')))
    if (cause !== 'an operator') expect(endings).toHaveLength(1)
    await sent
    await expect.poll(() => model.doStreamCalls[0]?.abortSignal?.aborted && endings.length).toBe(1)
    await sleep(200)
    expect(page.status).toBe('ready')
    expect(endings).toMatchObject([
      { state: 'stopped', message: JSON.parse(JSON.stringify(page.lastMessage)) as object },
    ])
  },
)

test('an open approval holds up nothing, two tabs run its tool once, and a third sees the whole message', async () => {
  const [gate, keys] = [Promise.withResolvers<void>(), [] as string[]]
  const mail = tool({
    inputSchema,
    execute: (_, options) => (keys.push(stepOf(options).key), gate.promise.then(() => 'sent')),
  })
  const answer = answerWith(callingModel(...text('May I?'), call('0', 'look'), call('1', 'mail')), {
    tools: { mail, look: toolOf(() => 1) },
    toolApproval: { mail: 'user-approval' },
  })
  const { page, route, turns, endings } = await chatOf({ answer })
  await page.sendMessage({ text: 'Mail it' })
  expect([keys, (await turns()).map(({ state }) => state)]).toEqual([[], ['completed']])
  const ran: string[] = []
  const tabOf = () =>
    new ChatPage(route, {
      messages: page.messages,
      onToolCall: ({ toolCall }) => void ran.push(toolCall.toolName),
    })
  const [second, denying, reloaded] = [tabOf(), tabOf(), tabOf()]
  for (const tab of [page, second, denying])
    await tab.addToolApprovalResponse({ id: approvalIn(tab), approved: tab !== denying })
  const sent = [page.sendMessage(), second.sendMessage()]
  await expect.poll(() => keys.length).toBe(1)
  await denying.sendMessage()
  sent.push(reloaded.resumeStream())
  gate.resolve()
  await Promise.all(sent)
  expect(denying.error?.message).toContain('already has another answer')
  expect(lastOf(page)).toEqual(['May I?', '0 output-available', '1 output-available', '[1,"sent"]'])
  for (const tab of [second, reloaded]) expect(tab.messages).toEqual(page.messages)
  expect([keys.length, endings.length, ran.includes('look')]).toEqual([1, 2, false])
})

test('a page that resumes gets no transient part from before', async () => {
  const { model, gate } = slowModel()
  const { page, route } = await chatOf({
    answer: (turn) =>
      createUIMessageStream({
        async execute({ writer }) {
          writer.write({ type: 'data-toast', data: 'before', transient: true })
          for await (const chunk of await answerWith(model)(turn)) writer.write(chunk)
          writer.write({ type: 'data-toast', data: 'after', transient: true })
        },
      }),
  })
  const sent = page.sendMessage({ text: 'Hi' })
  await expect.poll(() => lastOf(page)).toEqual(['Hel'])
  const toasts: unknown[] = []
  const tab = new ChatPage(route, { onData: ({ data }) => void toasts.push(data) })
  const resumed = tab.resumeStream()
  await expect.poll(() => lastOf(tab)).toEqual(['Hel'])
  gate.resolve()
  await Promise.all([sent, resumed])
  expect([lastOf(tab), toasts]).toEqual([['Hello'], ['after']])
})

test('the page hears of a retry and of a parked turn through onError, and gets the answer after the fix', async () => {
  let failures = [429, 401]
  const model = modelOf(() => {
    if (failures.length > 0) throw refusal(failures.length > 1 ? (failures.shift() as number) : 401)
    return [...text('Hello'), finish()]
  })
  const { chat, route, turns, endings } = await chatOf({
    answer: answerWith(model),
    onError: (error, { state, kind }) => `${state} ${kind} ${(error as Error).message}`,
  })
  const notices: unknown[] = []
  const page = new ChatPage(route, { onData: ({ data }) => void notices.push(data) })
  await page.sendMessage({ text: 'Hi' })
  expect(notices).toMatchObject([{ text: 'retrying rate-limit status 429', kind: 'rate-limit' }])
  expect([page.error?.message, endings]).toEqual(['parked credentials status 401', []])
  failures = []
  await expect.poll(async () => (await turns())[0]?.parked).toContain('401')
  const id = (await turns())[0]?.id ?? ''
  await chat.turns.retry(id)
  await chat.turns.result(id)
  await page.resumeStream()
  expect([page.messages.length, lastOf(page), endings.length]).toEqual([2, ['Hello'], 1])
})

test('the page hears of a refused key at once, and Retry starts a new turn', async () => {
  let isFixed = false
  const model = modelOf(() => {
    if (!isFixed) throw refusal(401)
    return [...text('Hello'), finish()]
  })
  const modelStep = { backoff: { first: '1h' } } as const
  const { send } = await chatOf({
    answer: ({ durable }) => streamText(durable({ model, prompt: 'Hi' }, { modelStep })).toUIMessageStream(),
  })
  expect(await (await send('POST', question('Hi'))).text()).toContain('"type":"error"')
  isFixed = true
  expect(await (await send('POST', question('Hi'))).text()).toContain('Hello')
})

test('messages runs after the previous answer is saved, and may return more than a step holds', async () => {
  const [{ model }, saved] = [slowModel(), [] as UIMessage[]]
  const url = `data:image/png;base64,${'A'.repeat(4e6)}`
  const photos = (count: number) =>
    Array.from(
      { length: count },
      (_, at): UIMessage => ({
        id: `p${at}`,
        role: 'user',
        parts: [{ type: 'file', mediaType: 'image/png', url }],
      }),
    )
  let count = 0
  const { chat } = await chatOf({
    answer: answerWith(model),
    onEnd: ({ message }) => void saved.push(message),
  })
  const send = (words: string) =>
    chat.handle(new Request('http://127.0.0.1/', { method: 'POST' }), {
      user: 'ada',
      body: question(words),
      messages: (sent) => [...photos(count), ...saved, ...sent.messages],
    })
  await send('One')
  await expect.poll(() => model.doStreamCalls.length).toBe(1)
  count = 5
  await send('Two')
  await expect.poll(() => model.doStreamCalls[1]?.prompt.length, { timeout: 20_000 }).toBeGreaterThan(5)
  count = 17
  const refused = await send('Three')
  expect([refused.status, await refused.text(), saved.length]).toEqual([
    413,
    expect.stringContaining('old attachments'),
    2,
  ])
})

test.each(['chat.erase', 'turns.erase'])('after %s, no onEnd writes the conversation back', async (way) => {
  const rows: string[] = []
  const { model } = slowModel()
  const { chat, send, turns } = await chatOf({
    answer: answerWith(model),
    onEnd: async ({ user }) => void (await sleep(100), rows.push(user)),
  })
  await send('POST', question('Hi'))
  const id = (await turns())[0]?.id ?? ''
  await send('POST', question('Hi'), 'eve')
  await expect.poll(() => model.doStreamCalls.length).toBe(2)
  await chat.erase('eve', 'another chat')
  if (way === 'chat.erase') await chat.erase('ada')
  else
    await chat.turns
      .terminate(id)
      .then(() => sleep(50))
      .then(() => chat.turns.erase(id))
  rows.length = 0
  await sleep(300)
  expect([rows, (await turns()).map(({ key, state }) => `${key} ${state}`)]).toEqual([[], ['eve running']])
})

test.each([0, 1, 2, 3, 4, 5, 6, 8, 12])(
  'an erasure %i ticks after the end of a turn outlasts its save',
  async (ticks) => {
    const { model } = slowModel()
    let saves = 0
    const { althing, chat, send, turns } = await chatOf({
      answer: answerWith(model),
      onEnd: async () => void (await sleep(30), saves++),
    })
    await send('POST', question('Hi'))
    const id = (await turns())[0]?.id ?? ''
    await expect.poll(() => model.doStreamCalls.length, { interval: 2 }).toBe(1)
    await chat.turns.terminate(id)
    for (let tick = 0; tick < ticks; tick++) await new Promise(setImmediate)
    await chat.turns.erase(id)
    saves = 0
    await sleep(80)
    expect([saves, await Array.fromAsync(althing.workflows.search({}))]).toEqual([0, []])
  },
)

test('Stop during the words warns of no step that has finished', async () => {
  const { model } = slowModel()
  const { page, send, warnings } = await chatOf({
    answer: (turn) =>
      createUIMessageStream({
        async execute({ writer }) {
          writer.merge(await answerWith(model)(turn))
          await expect.poll(() => model.doStreamCalls.length).toBe(1)
          await turn.workflow.step('save title', () => {})
          writer.write({ type: 'data-title', data: 'T' })
        },
      }),
  })
  const sent = page.sendMessage({ text: 'Hi' })
  await expect.poll(() => page.lastMessage?.parts.at(-1)?.type).toBe('data-title')
  await Promise.all([send('DELETE'), sent])
  expect(warnings).toEqual([])
})

test('a replay that lacks the tool of an open call parks its turn, and tells the page that it is retried', async () => {
  let name = 'look'
  const model = modelOf(() => [...text('a b '), call('1', 'look'), finish('tool-calls')])
  // Its call is still open when the task ends, to wait for the retry.
  const look = toolOf(() => ((name = 'find'), Promise.reject(refusal(503))))
  const toolSteps = () => ({ [name]: { attempts: 2, backoff: { first: 200 } } })
  const { route, warnings } = await chatOf({
    // The timer makes every call a late one, also in the replay.
    answer: (turn) =>
      streamText(
        turn.durable(
          {
            model,
            prompt: 'Hi',
            tools: { [name]: look },
            stopWhen: () => false,
            prepareStep: () => sleep(20, undefined),
            toolApproval: () => sleep(20, undefined),
          },
          { toolSteps: toolSteps() },
        ),
      ).toUIMessageStream(),
    onError: (error, { state }) => `${state} ${(error as Error).message}`,
  })
  const notices: unknown[] = []
  const page = new ChatPage(route, { onData: ({ data }) => void notices.push(data) })
  void page.sendMessage({ text: 'Hi' })
  await expect.poll(() => JSON.stringify(notices), { timeout: 20_000 }).toMatch(/retrying .* may be missing/)
  await expect.poll(() => warnings.join()).toContain('does not match')
  await page.stop()
}, 30_000)

test('a replay that stops short of its history parks its turn, and tells the page', async () => {
  let isSpent = false
  const model = modelOf(function* (request) {
    yield* text('a b ')
    if (roundOf(request) === 0) return yield* [call('1', 'look'), finish('tool-calls')]
    isSpent = true
    throw refusal(503)
  })
  const tools = { look: toolOf(() => 1) }
  const { page, endings } = await chatOf({
    answer: ({ durable }) =>
      streamText({ ...durable({ model, tools, prompt: 'Hi' }), stopWhen: () => isSpent }).toUIMessageStream(),
    onError: (_, { state }) => state,
  })
  await page.sendMessage({ text: 'Hi' })
  expect([page.error?.message, endings]).toEqual(['parked', []])
}, 30_000)

test('durable keeps the types of the tools beside a transform', () => {
  const tools = { look: tool({ inputSchema, execute: async () => ({ price: 1 }) }) }
  const answer = ({ durable }: ChatTurn, model: Model) =>
    streamText(
      durable({
        model,
        tools,
        prompt: '',
        onEnd: ({ usage }) => void usage,
        experimental_transform: smoothStream(),
      }),
    )
  expectTypeOf<Awaited<ReturnType<typeof answer>['staticToolResults']>[0]['output']>().toEqualTypeOf<{
    price: number
  }>()
})

test("a tool's unit test gets a key of its own", () => {
  const options = { toolCallId: '1', messages: [] }
  expect(stepOf(options).key).toBe(stepOf(options).key)
  expect(stepOf({ ...options }).key).not.toBe(stepOf(options).key)
  expect(() => stepOf({ ...options, messages: [{}] } as typeof options)).toThrow('durable()')
})

test('a refused call fails the turn at once, and a resume repeats only that call', async () => {
  let [isFixed, looks] = [false, 0]
  const model = modelOf(function* (request) {
    if (roundOf(request) === 0) return yield* [call('1', 'look'), finish('tool-calls')]
    yield* text('Half')
    yield* isFixed ? [finish()] : [{ type: 'error', error: refusal(400) } as const]
  })
  const { chat, page, turns, endings } = await chatOf({
    answer: answerWith(model, { tools: { look: toolOf(() => ++looks) } }),
  })
  await page.sendMessage({ text: 'Hi' })
  await expect.poll(() => endings.map(({ state }) => state)).toEqual(['failed'])
  expect([page.error?.message, model.doStreamCalls.length]).toEqual(['An error occurred.', 2])
  isFixed = true
  const id = (await turns())[0]?.id ?? ''
  await chat.turns.resume(id)
  await chat.turns.result(id)
  await page.resumeStream()
  expect([lastOf(page), looks, endings[1]?.state]).toEqual([['1 output-available', 'Half'], 1, 'completed'])
})

test.each([
  ['throws', () => Promise.reject(new Error('no database')), 'failed no database'],
  ['returns a response', () => new Response(), 'a UI message stream'],
])('if answer %s, the page gets an error', async (_, answer, message) => {
  const { page } = await chatOf({
    answer: answer as never,
    onError: (error, { state }) => `${state} ${(error as Error).message}`,
  })
  await page.sendMessage({ text: 'Hi' })
  expect(page.error?.message).toContain(message)
})

test('five photos, a generated picture and more screenshots than the stream holds all pass', async () => {
  const data = Buffer.alloc(3e6, 7).toString('base64')
  const picture: Part = { type: 'file', mediaType: 'image/png', data: { type: 'data', data } }
  const model = modelOf((request) =>
    roundOf(request) === 0
      ? [picture, ...['1', '2', '3'].map((id) => call(id, 'shoot')), finish('tool-calls')]
      : [...text('Nice.'), finish()],
  )
  const { page, endings } = await chatOf({
    answer: answerWith(model, { tools: { shoot: toolOf(() => data) } }),
  })
  const url = `data:image/png;base64,${data}`
  await page.sendMessage({
    text: '🦉',
    files: Array.from({ length: 5 }, () => ({ type: 'file', mediaType: 'image/png', url })),
  })
  const sizes = ({ parts }: UIMessage) =>
    parts.flatMap((part) =>
      part.type === 'file' ? part.url === url : isToolUIPart(part) ? part.output === data : [],
    )
  expect(page.messages.map(sizes)).toEqual([Array(5).fill(true), [true, true, true, false]])
  expect([lastOf(page).at(-1), endings[0]?.messages.map(sizes)]).toEqual(['Nice.', page.messages.map(sizes)])
})

test('parallel tools write their data parts at the same time, and a step beside them', async () => {
  const [order, both] = [[] as unknown[], Promise.withResolvers<void>()]
  const { route } = await chatOf({
    answer: (turn) =>
      createUIMessageStream({
        async execute({ writer }) {
          const execute = (_: unknown, { toolCallId }: { toolCallId: string }) => (
            writer.write({ type: 'data-draft', data: toolCallId }), both.promise
          )
          writer.merge(
            await answerWith(callingModel(call('a', 'write'), call('b', 'write')), {
              tools: { write: tool({ inputSchema, execute }) },
            })(turn),
          )
          await turn.workflow.step('title', () => writer.write({ type: 'data-title', data: 'T' }))
        },
      }),
  })
  const page = new ChatPage(route, { onData: ({ data }) => void (order.push(data) === 3 && both.resolve()) })
  await page.sendMessage({ text: 'Hi' })
  expect(order.join('')).toMatch(/^(Tab|aTb|abT)$/)
})

test('a searched tool whose call is repaired asks for its approval with the input that will run', async () => {
  const ran: unknown[] = []
  const validate = (value: unknown) =>
    'to' in Object(value)
      ? ({ success: true, value } as const)
      : ({ success: false, error: new Error('no to') } as const)
  const mail = tool({
    description: 'Sends a mail.',
    deferLoading: true,
    inputSchema: jsonSchema({ type: 'object' }, { validate }),
    execute: async (input) => ran.push(input),
  })
  const rounds = [call('1', 'search', { query: 'mail' }), call('2', 'mail', { To: 'ada' })]
  const model = modelOf((request) =>
    [
      rounds[heardIn(request).length] ?? text('Done'),
      finish(heardIn(request).length < 2 ? 'tool-calls' : 'stop'),
    ].flat(),
  )
  const repairToolCall = async ({ toolCall }: { toolCall: object }) => ({
    ...toolCall,
    input: '{"to":"ada"}',
  })
  const { page } = await chatOf({
    answer: answerWith(model, {
      tools: { search: toolSearch(), mail },
      repairToolCall,
      toolApproval: { mail: 'user-approval' },
    }),
  })
  await page.sendMessage({ text: 'Hi' })
  const asked = page.lastMessage?.parts.findLast(isToolUIPart)
  expect([lastOf(page), asked?.input, ran]).toEqual([
    ['1 output-available', '2 approval-requested'],
    { to: 'ada' },
    [],
  ])
  await page.addToolApprovalResponse({ id: asked?.approval?.id ?? '', approved: true })
  await page.sendMessage()
  expect([lastOf(page).at(-1), ran]).toEqual(['Done', [{ to: 'ada' }]])
})

test('a callback runs once in spite of a replay, also one that calls a step', async () => {
  const seen: string[] = []
  let calls = 0
  const model = modelOf((request) =>
    roundOf(request) === 0
      ? [...text('a b c '), call('1', 'look'), finish('tool-calls')]
      : [...text('Done'), ...(++calls === 1 ? [] : [finish()])],
  )
  const { page } = await chatOf({
    answer: (turn) =>
      answerWith(model, {
        tools: { look: toolOf(() => 1) },
        experimental_transform: smoothStream(),
        onStepStart: () => void seen.push('start'),
        onStepEnd: () => turn.workflow.step('charge', () => void seen.push('charge')),
      })(turn),
  })
  await page.sendMessage({ text: 'Hi' })
  expect([lastOf(page), seen]).toEqual([
    ['a b c ', '1 output-available', 'Done'],
    ['start', 'charge', 'start', 'charge'],
  ])
})

test.each([
  ['POST', undefined, 400, 'not JSON'],
  ['POST', { id: 'chat-1', messages: [{ id: 'm', role: 'user', parts: [null] }] }, 400, 'messages'],
  ['POST', { ...question('Hi'), id: 7 }, 400, "the chat's id"],
  ['POST', { ...question('Hi'), more: JSON.parse(`${'['.repeat(500)}${']'.repeat(500)}`) }, 400, 'nested'],
  ['POST', { ...question('Hi'), more: JSON.rawJSON('1e999') }, 400, 'a finite one'],
  ['POST', { ...question('Hi'), more: 'x'.repeat(2e7) }, 413, 'other fields'],
  ['POST', { id: 'chat-1', message: { id: 'm'.repeat(2e6), role: 'user', parts: [] } }, 400, 'at most 1000'],
  ['POST', { id: 'chat-1', message: { id: 'm', role: 'admin', parts: [] } }, 400, 'role'],
  ['POST', { id: 'chat-1', message: { id: 'm', role: 'user', parts: [{ type: 'text' }] } }, 400, 'parts'],
  ['POST', { ...question('Hi'), whenBusy: 'queue' }, 400, 'unless the chat has loadMessages'],
  ['PUT', {}, 405, 'POST, GET or DELETE'],
])('a bad request %# starts no turn', async (method, body, status, message) => {
  const { send, turns } = await chatOf({ answer: answerWith(callingModel()) })
  const response = await send(method, body)
  expect([response.status, await response.text(), await turns()]).toEqual([
    status,
    expect.stringContaining(message),
    [],
  ])
  await expect(send('GET', undefined, '')).rejects.toThrow('user')
})

test('with a crash at each commit, the page has the message that is returned, and words of one attempt only', () =>
  scene(async ({ althing, live }) => {
    let attempts = 0
    const model = modelOf((request) => [
      ...text(`try ${++attempts} `, `of ${attempts}`),
      ...(roundOf(request) === 0 ? [call(`c${attempts}`, 'write'), finish('tool-calls')] : [finish()]),
    ])
    const turns = althing.workflows.open(
      'turn',
      (workflow) =>
        durableStream(workflow, { live }, (durable) =>
          createUIMessageStream({
            execute({ writer }) {
              const write = toolOf(() => writer.write({ type: 'data-draft', data: 'text' }))
              writer.merge(
                streamText({
                  ...durable({ model, tools: { write } }),
                  prompt: 'Hi',
                  stopWhen: isStepCount(5),
                }).toUIMessageStream(),
              )
            },
          }),
        ),
      { output: () => live },
    )
    const message = await turns.run(null, { id: '1' })
    expect(await messageOf(live)).toEqual(message)
    expect(outline(message).join()).toMatch(/^try (\d) of \1,c\1 output-available,try (\d) of \2$/)
    expect(message.parts.filter(({ type }) => type === 'data-draft')).toHaveLength(1)
  }, true))
