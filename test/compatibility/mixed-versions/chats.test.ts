// Turns that the previous release has left open finish with this one, and a chat passes back and forth between the two.
import { isStepCount, jsonSchema, streamText, tool, type UIMessage, type UIMessageChunk } from 'ai'
import type { WorkflowContext } from 'althing'
import * as current from 'althing/ai'
import { expect, test, type TestContext } from 'vitest'
import { sleep } from '../../../src/core/block/test-bed.test-support.ts'
import { ChatPage } from '../../../src/frameworks/ai/chat-page.test-support.ts'
import { historyOf, longChatOf } from '../../../src/frameworks/ai/long-chat.test-support.ts'
import {
  call,
  finish,
  modelOf,
  outline,
  questionIn,
  roundOf,
  text,
} from '../../../src/frameworks/ai/turn-scene.test-support.ts'
import { moduleOf } from '../../conformance/last-release.test-support.ts'
import { newestRelease } from '../release-history.ts'
import { simulateBeside } from './fleet.test-support.ts'

const { commit } = newestRelease
const previousAi = (context: TestContext) =>
  moduleOf<typeof current>(commit, context, 'frameworks/ai/index.js')

test.for(['durable', 'durableStream'])(
  'a turn with the option live that waits for an approval finishes under %s',
  async (way, context) => {
    const previous = await previousAi(context)
    await simulateBeside(commit, context, async ({ world, start }) => {
      const ran: string[] = []
      const toolOf = (name: string) =>
        tool({ inputSchema: jsonSchema({ type: 'object' }), execute: () => ran.push(name) })
      const model = modelOf((request) => {
        const name = ['look', 'pay'][roundOf(request)]
        ran.push('model')
        return name
          ? [...text('One moment.'), call(name, name), finish('tool-calls')]
          : [...text('Paid.'), finish()]
      })
      const settings = {
        model,
        tools: { look: toolOf('look'), pay: toolOf('pay') },
        toolApproval: { pay: 'user-approval' },
      } as const
      const prompt = { prompt: 'Pay it', stopWhen: isStepCount(5) }

      const before = await start('old', { compatibility: '0.7' })
      const shown = before.althing.bus.live<UIMessageChunk>('answer')
      const withLive = (workflow: WorkflowContext) =>
        Promise.resolve(
          streamText({ ...previous.durable(workflow, settings, { live: shown } as never), ...prompt }).text,
        )
      await before.althing.workflows.open('turn', withLive, { output: () => shown }).start(null, { id: '1' })
      await sleep(world, 2_000)
      const request = (await shown.read())?.chunks.find((chunk) => chunk.type === 'tool-approval-request')
      await before.althing.close()

      const { workflows, bus } = (await start('new')).althing
      const live = bus.live<UIMessageChunk>('answer')
      const upgraded = async (workflow: WorkflowContext) => {
        if (way === 'durable')
          return await streamText({
            ...current.durable(workflow, settings, { onApproval: () => ran.push('asked') }),
            ...prompt,
          }).text
        const message = await current.durableStream(workflow, { live }, (durable) =>
          streamText({ ...durable(settings), ...prompt }).toUIMessageStream(),
        )
        return outline(message).join()
      }
      const turns = workflows.open('turn', upgraded, { output: () => live })
      expect(await workflows.resolveToken(request?.approvalId ?? '', true)).toBe('accepted')
      await sleep(world, 10_000)
      expect(await turns.status('1')).toMatchObject({ runState: 'completed' })
      expect(await turns.result('1')).toBe(
        way === 'durable'
          ? 'Paid.'
          : 'One moment.,look output-available,One moment.,pay output-available,Paid.',
      )
      expect(ran).toEqual(['model', 'look', 'model', 'pay', 'model'])
    })
  },
)

test('a chat passes through an upgrade and a rollback, with a failing save and a running turn at each', async (context) => {
  const previous = await previousAi(context)
  await simulateBeside(commit, context, async ({ world, start }) => {
    const saves: string[] = []
    let isDown = false
    const serve = async (side: 'old' | 'new') => {
      const { althing } = await start(side, side === 'old' ? { compatibility: '0.7' } : {})
      const model = modelOf(async function* ({ prompt }) {
        const question = questionIn({ prompt })
        yield* text(`Re ${question}`)
        if (question.startsWith('slow')) await new Promise(() => {})
        yield finish()
      })
      const chat = (side === 'old' ? previous : current).openChat(althing, 'chat', {
        answer: ({ messages, durable }) =>
          streamText(
            durable({ model, prompt: outline(messages.at(-1) as UIMessage).join() }),
          ).toUIMessageStream(),
        onEnd: ({ chatId, messages }) =>
          isDown && chatId === 'failing'
            ? Promise.reject(new Error('down'))
            : void saves.push(outline(messages.at(-1) as UIMessage).join()),
      })
      const ask = (id: string, words: string) =>
        new ChatPage((request) => chat.handle(request, { user: 'ada' }), { id }).sendMessage({ text: words })
      return { althing, ask }
    }
    let server = await serve('old')
    for (const side of ['new', 'old'] as const) {
      isDown = true
      void server.ask('failing', `before ${side}`)
      void server.ask('running', `slow ${side}`)
      await sleep(world, 3_000)
      const next = await serve(side)
      await next.ask('running', `after ${side}`)
      await server.althing.close()
      server = next
      isDown = false
      await sleep(world, 60_000)
      expect(saves.splice(0)).toEqual([`Re slow ${side}`, `Re after ${side}`, `Re before ${side}`])
    }
  })
})

test('the previous release answers turns that share their messages, and a chat outlives its erasure there', async (context) => {
  const previous = await previousAi(context)
  await simulateBeside(commit, context, async ({ start }) => {
    const worker = longChatOf((await start('old', { compatibility: '0.7' })).althing, {}, previous.openChat)
    const { pageOf } = longChatOf((await start('new')).althing, { worker: false }, current.openChat as never)
    const page = pageOf(historyOf(30))
    for (const text of ['one', 'two', 'three', 'four', 'five']) {
      if (text === 'four') await worker.chat.erase('ada')
      await page.sendMessage({ text })
      expect(worker.answered.at(-1)).toEqual(page.messages.slice(0, -1))
    }
  })
})
