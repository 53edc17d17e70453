// The turns of a long conversation share its messages.
import { expect, test } from 'vitest'
import { Althing, open } from '../../blocks/althing.ts'
import { type App, keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import type { ChatOptions } from './chat-options.ts'
import type { ChatPage } from './chat-page.test-support.ts'
import { table } from './chat-scene.test-support.ts'
import { historyOf, longChatOf, storedText } from './long-chat.test-support.ts'
import { outline } from './turn-scene.test-support.ts'

function sceneOf({ store, world }: App, options?: Partial<ChatOptions>) {
  const althing = new Althing(store, { ...world, logger: { log() {} } })
  return { althing, ...longChatOf(althing, options) }
}

async function ask(page: ChatPage, ...questions: string[]): Promise<void> {
  for (const text of questions) await page.sendMessage({ text })
}

test.each(['the page', 'loadMessages'])(
  'a turn stores only what is new in a conversation from %s',
  (source) =>
    simulate(async (app) => {
      const { rows, saving } = table()
      rows.messages = historyOf(50)
      const { chat, answered, pageOf } = sceneOf(app, source === 'loadMessages' ? saving : {})
      const page = pageOf(rows.messages)
      await ask(page, 'one', 'two')
      const turns = [
        () => ask(page, 'three'),
        () => page.regenerate(),
        () => page.sendMessage({ text: 'edited', messageId: page.messages.at(-2)?.id }),
        () =>
          Promise.all([ask(page, 'slow'), sleep(app.world, 1_000).then(() => chat.stop('ada', 'chat-1'))]),
        () => ask(page, 'four'),
      ]
      for (const turn of turns) {
        const before = (await storedText(app.store)).length
        await turn()
        await sleep(app.world, 1_000)
        expect((await storedText(app.store)).length - before).toBeLessThan(8_000)
        expect(answered.at(-1)?.map(outline)).toEqual(page.messages.slice(0, -1).map(outline))
      }
    }),
)

test('another process answers and saves each conversation as it was sent, through edits and branches', () =>
  simulate(async (app) => {
    const { answered, saved } = sceneOf(app)
    const { pageOf } = sceneOf(app, { worker: false })
    const pages = [pageOf(historyOf(30)), pageOf(historyOf(30), 'branch')]
    const { random } = app.world
    for (let turn = 0; turn < 30; turn++) {
      const page = pages[random.float() < 0.8 ? 0 : 1] as ChatPage
      const draw = random.float()
      const text = `${turn}`.padEnd(draw > 0.9 ? 100_000 : 10, '€')
      if (draw < 0.1) await page.regenerate()
      else await page.sendMessage({ text, messageId: draw < 0.25 ? page.messages.at(-4)?.id : undefined })
      expect(answered.at(-1)).toEqual(page.messages.slice(0, -1))
      expect(saved.at(-1)).toEqual(page.messages)
    }
  }))

test('a turn keeps its conversation through a crash and an outage that outlasts keepFor', () =>
  simulate(async (app, bed) => {
    const first = bed.spawn('first', (own) =>
      ask(sceneOf(own, { keepFor: '10s' }).pageOf(historyOf(30)), 'one', 'two', 'slow'),
    )
    await sleep(app.world, 45_000)
    first.crash()
    await sleep(app.world, 600_000)
    const { saved } = sceneOf(app, { keepFor: '10s' })
    await sleep(app.world, 200_000)
    expect(saved.map((messages) => messages.flatMap(outline))).toEqual([
      [...historyOf(30).flatMap(outline), 'one', 'Re one', 'two', 'Re two', 'slow', 'Re slow'],
    ])
  }))

test('a save that fails for longer than keepFor still gets the conversation, which is deleted afterwards', () =>
  simulate(async (app) => {
    const lengths: number[] = []
    let isDown = false
    const { pageOf } = sceneOf(app, {
      keepFor: '1m',
      onEnd: ({ messages }) =>
        isDown ? Promise.reject(new Error('down')) : void lengths.push(messages.length),
    })
    const page = pageOf(historyOf(30))
    await ask(page, 'one', 'two')
    isDown = true
    await ask(page, 'three')
    await sleep(app.world, 300_000)
    isDown = false
    await sleep(app.world, 900_000)
    expect(lengths).toEqual([32, 34, 36])
    expect(await keysUnder(app.store, '/althing/bus/live/')).toEqual([])
  }))

test('a message that was edited away expires with its last turn, while the chat goes on', () =>
  simulate(async (app) => {
    const page = sceneOf(app, { keepFor: '1m' }).pageOf(historyOf(30))
    await ask(page, 'one', 'secret', 'three', 'four')
    await page.sendMessage({ text: 'harmless', messageId: page.messages.at(-6)?.id })
    for (let turn = 0; turn < 6; turn++) await ask(page, 'more').then(() => sleep(app.world, 20_000))
    const stored = await storedText(app.store)
    expect([stored.includes('secret'), stored.includes('opening')]).toEqual([false, true])
  }))

test('erasing a chat leaves only the messages that another chat has too', () =>
  simulate(async (app) => {
    const { chat, pageOf } = sceneOf(app)
    const page = pageOf(historyOf(30))
    await ask(page, 'one', 'two')
    await ask(pageOf(page.messages, 'branch'), 'secret', 'four')
    await chat.erase('ada', 'branch')
    expect(await storedText(app.store)).not.toContain('secret')
    const streams = await keysUnder(app.store, '/althing/bus/live/heads/')
    const [name = ''] = streams.filter((key) => key.includes('request')).map((key) => key.split('/').at(-1))
    const { chunks = [] } = (await sceneOf(app).althing.bus.live(decodeURIComponent(name)).read()) ?? {}
    expect(JSON.parse(chunks.join(''))).toEqual(page.messages.slice(0, -1))
    await chat.erase('ada')
    expect(await storedText(app.store)).not.toContain('opening')
  }))

test('a turn that is erased while it loads its conversation stores none of it', () =>
  simulate(async (app) => {
    const { rows, saving } = table()
    rows.messages = historyOf(30)
    const loadMessages = () => sleep(app.world, 5_000).then(saving.loadMessages)
    const { chat, pageOf } = sceneOf(app, { ...saving, loadMessages })
    const page = pageOf([])
    await ask(page, 'one')
    const asking = ask(page, 'two')
    await sleep(app.world, 1_000)
    await Promise.all([chat.erase('ada'), asking])
    await sleep(app.world, 10_000)
    expect(await storedText(app.store)).not.toContain('opening')
  }))

test('an operator who erases the turns, in a process without the chat, erases their messages', () =>
  simulate(async (app) => {
    await ask(sceneOf(app).pageOf(historyOf(30)), 'one', 'two', 'secret', 'four')
    const { workflows } = new Althing(app.store, app.world)
    const { runs } = await workflows.search({ name: 'chat' })
    const left: boolean[][] = []
    for (const { id } of runs.toSorted((a, b) => b.atMs - a.atMs)) {
      await workflows.open('chat').erase(id)
      const stored = await storedText(app.store)
      left.push([stored.includes('secret'), stored.includes('opening')])
    }
    expect(left).toEqual([
      [true, true],
      [false, true],
      [false, true],
      [false, false],
    ])
  }))

test('an encrypted store shares messages too, and erases them', async () => {
  const keys = `k1:${Buffer.alloc(32, 1).toString('base64')}`
  await using althing = await open('memory:', { encryption: { keys }, logger: { log() {} } })
  const { answered } = longChatOf(althing)
  const { chat, pageOf } = longChatOf(althing, { worker: false, replace: true })
  const page = pageOf(historyOf(30))
  await ask(page, 'one', 'two', 'three')
  expect(answered.at(-1)).toEqual(page.messages.slice(0, -1))
  expect(await keysUnder(althing.raw, '/althing/bus/live/shared/uses/')).toHaveLength(2)
  await chat.erase('ada')
  expect(await storedText(althing.raw)).not.toMatch(/opening|three/)
})
