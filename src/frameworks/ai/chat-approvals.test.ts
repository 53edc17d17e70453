// An approved payment among other tabs, new messages and outages. It runs once, and its result is never lost.
import { isToolUIPart, jsonSchema, tool, type ToolSet, type UIMessage } from 'ai'
import { describe, expect, test } from 'vitest'
import { Althing } from '../../blocks/althing.ts'
import { chatsPrefix } from '../../blocks/bus/bus-keys.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { ChatPage } from './chat-page.test-support.ts'
import { answerWith, lastOf, table } from './chat-scene.test-support.ts'
import { openChat, stepOf } from './index.ts'
import { historyOf } from './long-chat.test-support.ts'
import { call, finish, heardIn, modelOf, questionIn, text } from './turn-scene.test-support.ts'

const inputSchema = jsonSchema({ type: 'object' })
const ways = ['the page', 'the table', 'loadMessages'] as const
const inDoubt = expect.stringContaining('may have taken effect')
const errorWith = (statusCode: number) => Object.assign(new Error(`status ${statusCode}`), { statusCode })

/** What outlives a process. The model calls the tools that a question lists, and then says what it has heard. */
function shopOf(way: (typeof ways)[number]) {
  const { rows, saving } = table()
  const shop = {
    rows,
    /** The key of each payment. */
    paid: [] as string[],
    paySeconds: 20,
    isSavingDown: false,
    keepFor: undefined as '30s' | undefined,
    /** `down`: connecting throws. `missing`: the application catches that, and goes on without the tools. */
    mcp: 'up' as 'up' | 'down' | 'missing',
    /** Runs after the words of each reply that follows a tool. An error then leads to a replay. */
    beforeFinish: (): unknown => undefined,
    heard: [] as unknown[],
    results: () =>
      rows.messages
        .flatMap(({ parts }) => parts.filter(isToolUIPart))
        .map(({ output, errorText, state }) => output ?? errorText ?? state),
    open,
  }

  function open({ store, world }: App, worker = true) {
    const wait = (seconds: number) => sleep(world, seconds * 1_000)
    const althing = new Althing(store, { ...world, logger: { log() {} } })
    const model = modelOf(async function* (request) {
      const names = questionIn(request).split(' ')
      await wait(1)
      if (request.prompt.at(-1)?.role === 'user' && names.every((name) => name in tools))
        return yield* [...names.map((name, at) => call(`c${at}`, name)), finish('tool-calls')]
      shop.heard = heardIn(request)
      yield* text(`Re ${names.join(' ')}`)
      if (request.prompt.at(-1)?.role === 'tool') await wait(1).then(shop.beforeFinish)
      yield finish()
    })
    const pay = async (options: Parameters<typeof stepOf>[0] & { abortSignal?: AbortSignal }) => {
      shop.paid.push(stepOf(options).key)
      await wait(shop.paySeconds)
      options.abortSignal?.throwIfAborted()
      return 'receipt'
    }
    const tools: ToolSet = {
      pay: tool({ inputSchema, execute: (_, options) => pay(options) }),
      tip: tool({ inputSchema, execute: (_, options) => pay(options) }),
      wire: tool({
        inputSchema,
        async *execute(_, options) {
          yield 'pending'
          yield await pay(options)
        },
      }),
      look: tool({ inputSchema, execute: () => 'found' }),
    }
    const toolApproval = { pay: 'user-approval', wire: 'user-approval', tip: 'approved' }
    const upsert = (message: UIMessage): void => {
      const at = rows.messages.findIndex(({ id }) => id === message.id)
      rows.messages = at === -1 ? [...rows.messages, message] : rows.messages.with(at, message)
    }
    const chat = openChat(althing, 'chat', {
      ...(way === 'loadMessages' && saving),
      worker,
      keepFor: shop.keepFor,
      async answer(turn) {
        if (shop.mcp === 'down') throw errorWith(503)
        return await answerWith(model, { tools: shop.mcp === 'up' ? tools : {}, toolApproval })(turn)
      },
      onError: (error, { state }) => `${state}: ${(error as Error).message}`,
      onEnd(ending) {
        if (shop.isSavingDown) throw errorWith(503)
        return way === 'the table' ? upsert(ending.message) : saving.onEnd(ending)
      },
    })
    const messages = (sent: { messages: UIMessage[] }): UIMessage[] => {
      if (way === 'the page') return (rows.messages = sent.messages)
      upsert(sent.messages.at(-1) as UIMessage)
      return structuredClone(rows.messages)
    }
    const route = (request: Request) =>
      chat.handle(request, { user: 'ada', ...(way !== 'loadMessages' && { messages }) })
    const notices: unknown[] = []
    const openTab = () =>
      new ChatPage(route, { messages: rows.messages, onData: ({ data }) => void notices.push(data) })
    const turns = async () => (await althing.workflows.search({ name: 'chat' })).runs
    const untilExpired = async (): Promise<void> => {
      while ((await turns()).length > 0) await wait(20)
    }
    return { chat, wait, turns, untilExpired, openTab, notices, page: openTab() }
  }
  return shop
}

/** Answers the first `count` open approvals, and sends them. */
async function approve(page: ChatPage, count = Infinity, approved = true): Promise<void> {
  const asked = page.lastMessage?.parts
    .filter(isToolUIPart)
    .filter(({ state }) => state === 'approval-requested')
  for (const { approval } of asked?.slice(0, count) ?? [])
    await page.addToolApprovalResponse({ id: approval?.id ?? '', approved })
  await page.sendMessage()
}

/** Resolves two seconds into the payment. */
async function paying(app: App, way: (typeof ways)[number], question = 'pay', history: UIMessage[] = []) {
  const shop = shopOf(way)
  shop.rows.messages = history
  const scene = shop.open(app)
  await scene.page.sendMessage({ text: question })
  const early = scene.openTab()
  void approve(scene.page)
  await scene.wait(2)
  return { shop, early, ...scene }
}

describe.each(ways)('with the conversation from %s', (way) => {
  test.each([
    ['pay', 3],
    ['pay', 600],
    ['wire', 20],
  ])(
    'a message of another tab waits for %s, which takes %d s, and its model hears the result',
    (name, seconds) =>
      simulate(async (app) => {
        const shop = shopOf(way)
        shop.paySeconds = seconds
        const { page, openTab, wait } = shop.open(app)
        await page.sendMessage({ text: name })
        void approve(page)
        await wait(1)
        const tab = openTab()
        await tab.sendMessage({ text: 'and now?' })
        expect([shop.heard, lastOf(page), lastOf(tab)]).toEqual([
          ['receipt'],
          ['c0 output-available'],
          ['Re and now?'],
        ])
        await wait(5)
        expect([shop.results(), shop.rows.messages.length, shop.paid.length]).toEqual([['receipt'], 4, 1])
      }),
  )

  test('Stop ends a payment at once, although a message waits for it', () =>
    simulate(async (app) => {
      const { shop, chat, openTab, wait } = await paying(app, way)
      void openTab().sendMessage({ text: 'and now?' })
      await wait(8)
      await chat.stop('ada', 'chat-1')
      await wait(2)
      expect(shop.results()).toEqual([inDoubt])
    }))

  test('a waiting message gets the result of a payment that a crash has interrupted', () =>
    simulate(async (app, bed) => {
      const shop = shopOf(way)
      const first = bed.spawn('first', async (own) => void shop.open(own))
      const { page, openTab, wait } = shop.open(app, false)
      await page.sendMessage({ text: 'pay' })
      void approve(page)
      await wait(1)
      const asking = openTab().sendMessage({ text: 'and now?' })
      await wait(8)
      first.crash()
      bed.spawn('second', async (own) => void shop.open(own))
      await asking
      await wait(5)
      expect([shop.heard, shop.results(), new Set(shop.paid).size]).toEqual([['receipt'], ['receipt'], 1])
    }))

  test('a crash as the payment starts is survived, although the MCP server is down in the replay', () =>
    simulate(async (app, bed) => {
      const shop = shopOf(way)
      const first = bed.spawn('first', async (own) => {
        const { page } = shop.open(own)
        await page.sendMessage({ text: 'pay' })
        await approve(page)
      })
      while (shop.paid.length === 0) await sleep(app.world, 1)
      first.crash()
      shop.mcp = 'down'
      const { wait } = shop.open(app)
      await wait(45)
      shop.mcp = 'up'
      await wait(300)
      expect([shop.results(), new Set(shop.paid).size]).toEqual([['receipt'], 1])
    }))

  test.each(['approval-requested', 'approval-responded'])(
    'a page that still has %s does not take the result back, however often it writes',
    (state) =>
      simulate(async (app) => {
        const { shop, early, openTab, wait } = await paying(app, way)
        const stale = state === 'approval-requested' ? early : openTab()
        await wait(30)
        for (const question of ['one', 'two', 'three']) {
          await stale.sendMessage({ text: question })
          expect([shop.heard, shop.results()]).toEqual([['receipt'], ['receipt']])
        }
        expect(shop.rows.texts().slice(0, 4)).toEqual(['pay', 'c0 output-available', 'Re pay', 'one'])
      }),
  )

  test('a stale page cannot continue an answer whose call has got further', () =>
    simulate(async (app) => {
      const { shop, early, wait } = await paying(app, way)
      await wait(30)
      await early.sendMessage()
      expect([early.error?.message, shop.results()]).toEqual([
        expect.stringContaining('moved on'),
        ['receipt'],
      ])
    }))

  test.each([1, 30])(
    'a tab that approves two calls %d s after another has approved one pays nothing',
    (seconds) =>
      simulate(async (app) => {
        const shop = shopOf(way)
        const { page, openTab, wait } = shop.open(app)
        await page.sendMessage({ text: 'pay pay' })
        const other = openTab()
        void approve(page, 1)
        await wait(seconds)
        await approve(other)
        await wait(30)
        expect([other.error?.message, shop.paid.length]).toEqual([expect.stringContaining('moved on'), 1])
      }),
  )

  test.each([true, false])('an answer of %s whose turn fails before the call can be sent again', (approved) =>
    simulate(async (app) => {
      const shop = shopOf(way)
      const { page, openTab, wait } = shop.open(app)
      await page.sendMessage({ text: 'pay' })
      shop.mcp = 'down'
      await approve(page, 1, approved)
      await page.sendMessage()
      expect([page.error?.message, shop.paid]).toEqual(['failed: status 503', []])
      shop.mcp = 'up'
      const tabs = [page, openTab()]
      await Promise.all(tabs.map((tab) => tab.sendMessage()))
      const answer = [approved ? 'c0 output-available' : 'c0 output-denied', 'Re pay']
      for (const tab of tabs) expect([tab.error, lastOf(tab)]).toEqual([undefined, answer])
      await wait(5)
      expect([shop.rows.texts(), shop.paid.length]).toEqual([['pay', ...answer], Number(approved)])
    }),
  )

  test('a failed approval is refused once the conversation has moved on', () =>
    simulate(async (app) => {
      const shop = shopOf(way)
      const { page, openTab } = shop.open(app)
      await page.sendMessage({ text: 'pay' })
      shop.mcp = 'down'
      await approve(page)
      shop.mcp = 'up'
      await openTab().sendMessage({ text: 'never mind' })
      await page.sendMessage()
      expect([page.error?.message, shop.paid]).toEqual([expect.stringContaining('moved on'), []])
    }))

  async function expired(app: App) {
    const shop = shopOf(way)
    shop.keepFor = '30s'
    const scene = shop.open(app)
    await scene.page.sendMessage({ text: 'pay' })
    const stale = scene.openTab()
    await approve(scene.page)
    await scene.untilExpired()
    return { shop, stale, ...scene }
  }

  test('a second approval is refused after its turn has expired', () =>
    simulate(async (app) => {
      const { shop, stale, wait } = await expired(app)
      await approve(stale)
      await wait(5)
      expect(stale.error?.message).toContain('already answered')
      expect([shop.paid.length, shop.results()]).toEqual([1, ['receipt']])
    }))

  test('an approval keeps its key after the chat has forgotten it, and a new call with that id gets another', () =>
    simulate(async (app) => {
      const { shop, stale, page, wait } = await expired(app)
      // As the lease of the list does after a day.
      await app.store.txn({ then: [{ op: 'delete', ...prefixRange(chatsPrefix) }] })
      await approve(stale)
      await wait(5)
      expect([new Set(shop.paid).size, shop.results()]).toEqual([1, ['receipt']])
      if (way === 'loadMessages') expect([stale.error !== undefined, shop.paid.length]).toEqual([true, 1])
      else expect([stale.error, shop.rows.messages.at(-1)]).toEqual([undefined, stale.lastMessage])
      await page.sendMessage({ text: 'pay' })
      await approve(page)
      expect(new Set(shop.paid).size).toBe(2)
    }))

  test('a first approval after keepFor is paid and saved', () =>
    simulate(async (app) => {
      const shop = shopOf(way)
      shop.keepFor = '30s'
      const { page, untilExpired } = shop.open(app)
      await page.sendMessage({ text: 'pay' })
      await untilExpired()
      await approve(page)
      expect([page.error, shop.paid.length, shop.results()]).toEqual([undefined, 1, ['receipt']])
    }))

  test('a Retry after the payment gets its result, and pays no more', () =>
    simulate(async (app) => {
      const { shop, openTab, wait } = await paying(app, way)
      const stale = openTab()
      shop.beforeFinish = () => Promise.reject(errorWith(400))
      await wait(30)
      shop.beforeFinish = () => {}
      for (const _ of [1, 2]) await stale.sendMessage()
      expect([stale.error, lastOf(stale)[0], shop.paid.length]).toEqual([undefined, 'c0 output-available', 1])
    }))
})

test('a key of chat.send that is repeated after keepFor changes nothing', () =>
  simulate(async (app) => {
    const shop = shopOf('loadMessages')
    shop.keepFor = '30s'
    const { chat, untilExpired } = shop.open(app)
    for (const key of ['one', 'one', 'two', 'one', 'three']) {
      await chat.send('ada', 'chat-1', key, { key })
      await untilExpired()
    }
    expect(shop.rows.texts()).toEqual(['one', 'Re one', 'two', 'Re two', 'three', 'Re three'])
  }))

test("an operator's restart gives an approved call a new key", () =>
  simulate(async (app) => {
    const { shop, chat, wait, turns } = await paying(app, 'the page')
    const turn = (await turns()).find(({ endMs }) => endMs === undefined)
    await wait(30)
    await chat.turns.restart(turn?.id ?? '')
    await wait(30)
    expect(new Set(shop.paid).size).toBe(2)
  }))

test('a message waits for a call that a rule has approved', () =>
  simulate(async (app) => {
    const shop = shopOf('loadMessages')
    const { page, openTab, wait } = shop.open(app)
    void page.sendMessage({ text: 'tip' })
    await wait(3)
    await openTab().sendMessage({ text: 'and now?' })
    expect([shop.heard, shop.results()]).toEqual([['receipt'], ['receipt']])
  }))

test('an edit of the question does not wait for its payment', () =>
  simulate(async (app) => {
    const { shop, early, wait } = await paying(app, 'loadMessages')
    void early.sendMessage({ text: 'no', messageId: early.messages[0]?.id })
    await wait(5)
    expect(shop.rows.texts()).toEqual(['no', 'Re no'])
  }))

test('the late saves of a long conversation have the result too', () =>
  simulate(async (app) => {
    const { shop, openTab, wait } = await paying(app, 'the page', 'pay', historyOf(30))
    shop.isSavingDown = true
    await openTab().sendMessage({ text: 'and now?' })
    shop.isSavingDown = false
    await wait(120)
    expect([shop.results(), shop.rows.texts().at(-1)]).toEqual([['receipt'], 'Re and now?'])
  }))

describe('if a replay finds its MCP server down', () => {
  async function replaying(app: App, mcp: 'down' | 'missing' = 'down') {
    const shop = shopOf('the page')
    shop.beforeFinish = () => {
      shop.mcp = mcp
      shop.beforeFinish = () => {}
      throw errorWith(429)
    }
    const scene = shop.open(app)
    return { shop, ...scene, asking: scene.page.sendMessage({ text: 'look' }) }
  }

  test('the page hears of a retry, and then gets the answer', () =>
    simulate(async (app) => {
      const { shop, page, notices, asking, wait } = await replaying(app)
      await wait(15)
      shop.mcp = 'up'
      await asking
      expect(notices.at(-1)).toMatchObject({ text: 'retrying: status 503' })
      expect([page.error, lastOf(page)]).toEqual([undefined, ['c0 output-available', 'Re look']])
    }))

  test('and goes on without its tools, the model still gets the stored result', () =>
    simulate(async (app) => {
      const { shop, page, asking } = await replaying(app, 'missing')
      await asking
      expect([page.error, shop.heard]).toEqual([undefined, ['found']])
      expect(lastOf(page)).toEqual(['c0 output-available', 'Re look'])
    }))

  test('for long, the page gets an error', () =>
    simulate(async (app) => {
      const { page, asking } = await replaying(app)
      await asking
      expect(page.error?.message).toMatch(/^parked: (?!.*Restore)/)
    }))
})
