// A turn can complete after its page has stopped reading.
import type { UIMessage } from 'ai'
import { expect, test } from 'vitest'
import { Althing } from '../../blocks/althing.ts'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { ChatPage } from './chat-page.test-support.ts'
import { answerWith } from './chat-scene.test-support.ts'
import { openChat } from './index.ts'
import { finish, modelOf, outline, questionIn, text } from './turn-scene.test-support.ts'

/** The route saves the page's conversation. After `send('late')`, a quota parks the turn for a few minutes. */
function sceneOf({ store, world }: App) {
  const althing = new Althing(store, { ...world, logger: { log() {} } })
  const budget = althing.resilience.budget('model', { tokens: 1e6, perKey: { tokens: 100, every: '5m' } })
  const model = modelOf(async function* (request) {
    const words = text(`Re ${questionIn(request)}`)
    yield* words.slice(0, 2)
    await sleep(world, 2_000)
    yield* [...text('.').slice(1), finish()]
  })
  let saved: UIMessage[] = []
  const save = ({ messages }: { messages: UIMessage[] }) => (saved = messages)
  const chat = openChat(althing, 'chat', {
    budget,
    answer: answerWith(model),
    onEnd: (end) => void save(end),
  })
  const route = (request: Request) => chat.handle(request, { user: 'ada', messages: save })
  const page = new ChatPage(route)
  const send = async (words: string) => {
    if (words === 'late') await budget.run({ key: 'ada', tokens: 1 }, ({ used }) => used(200))
    await page.sendMessage({ text: words })
    expect(page.status).toBe(words === 'late' ? 'error' : 'ready')
    await sleep(world, 450_000)
  }
  const resume = () => route(new Request('http://127.0.0.1/api/chat/chat-1/stream'))
  return { page, send, resume, table: () => saved.flatMap(outline) }
}

test("a page gets a parked turn's answer minutes after its end, and no other answer again", () =>
  simulate(async (app) => {
    const { page, send, resume } = sceneOf(app)
    await send('late')
    await page.resumeStream()
    expect(page.messages.flatMap(outline)).toEqual(['late', 'Re late.'])
    await send('two')
    expect((await resume()).status).toBe(204)
  }))

test.for(['keeps', 'drops'])(
  "later messages keep a parked turn's answer, if the page %s its empty copy",
  (how) =>
    simulate(async (app) => {
      const { page, send, table } = sceneOf(app)
      await send('late')
      if (how === 'drops') page.messages = page.messages.slice(0, 1)
      for (const words of ['two', 'three']) await send(words)
      expect(table()).toEqual(['late', 'Re late.', 'two', 'Re two.', 'three', 'Re three.'])
    }),
)

test('later messages keep the whole of an answer that the page has read in part', () =>
  simulate(async (app) => {
    const { page, send, table } = sceneOf(app)
    void page.sendMessage({ text: 'one' })
    await sleep(app.world, 1_000)
    await page.stop()
    await sleep(app.world, 120_000)
    expect(page.messages.flatMap(outline)).toEqual(['one', 'Re one'])
    for (const words of ['two', 'three']) await send(words)
    expect(table()).toEqual(['one', 'Re one.', 'two', 'Re two.', 'three', 'Re three.'])
  }))

test("an edit replaces a parked turn's answer, and a page may delete an answer that it has read", () =>
  simulate(async (app) => {
    const { page, send, table } = sceneOf(app)
    await send('late')
    await page.sendMessage({ text: 'edited', messageId: page.messages[0]?.id ?? '' })
    expect(table()).toEqual(['edited', 'Re edited.'])
    page.messages = page.messages.slice(0, 1)
    await send('two')
    expect(table()).toEqual(['edited', 'two', 'Re two.'])
  }))
