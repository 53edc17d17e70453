// The samples were recorded from this chat. `chat-turns` has an answer that waits for an approval and for its save, and a
// queued message of the server behind it. `chat-approved-call` has a message that waits for an approved call.
// `chat-late-answers` has two turns that were parked by a quota, and whose page has neither answer. Never edit them.
import { readFileSync } from 'node:fs'
import { convertToModelMessages, jsonSchema, streamText, tool, type UIMessage } from 'ai'
import { expect, test } from 'vitest'
import { Althing } from '../../src/blocks/althing.ts'
import { putJson } from '../../src/core/block/key-operations.ts'
import { type App, simulate, sleep } from '../../src/core/block/test-bed.test-support.ts'
import { ChatPage } from '../../src/frameworks/ai/chat-page.test-support.ts'
import { openChat } from '../../src/frameworks/ai/index.ts'
import { call, finish, modelOf, outline, text } from '../../src/frameworks/ai/turn-scene.test-support.ts'

function chatOf({ store, world }: App, save: (messages: UIMessage[]) => unknown, saved?: () => UIMessage[]) {
  const model = modelOf(({ prompt }) =>
    prompt.length === 1 ? [call('1', 'pay'), finish('tool-calls')] : [...text(`${prompt.length}`), finish()],
  )
  const tools = { pay: tool({ inputSchema: jsonSchema({ type: 'object' }), execute: () => 'paid' }) }
  return openChat(new Althing(store, { ...world, logger: { log() {} } }), 'chat', {
    answer: async ({ messages, durable }) =>
      streamText({
        ...durable({ model, tools, toolApproval: { pay: 'user-approval' } }),
        messages: await convertToModelMessages(messages, { ignoreIncompleteToolCalls: true }),
      }).toUIMessageStream(),
    ...(saved && { loadMessages: saved, onMessage: ({ messages }) => save(messages) }),
    onEnd: ({ messages }) => save(messages),
  })
}

async function restore({ store }: App, sample: string): Promise<void> {
  const stored = JSON.parse(
    readFileSync(new URL(`./testdata/${sample}.json`, import.meta.url), 'utf8'),
  ) as Record<string, { base64?: string }>
  const then = Object.entries(stored).map(([key, value]) =>
    value.base64 === undefined
      ? putJson(key, value)
      : ({ op: 'put', key, value: Buffer.from(value.base64, 'base64') } as const),
  )
  await store.txn({ then })
}

test('a stored message that waits for an approved call gets its result', () =>
  simulate(async (app) => {
    await restore(app, 'chat-approved-call')
    let saved: UIMessage[] = []
    chatOf(app, (messages) => (saved = messages))
    await sleep(app.world, 60_000)
    expect([saved[1]?.parts[1], saved.slice(2).flatMap(outline)]).toMatchObject([
      { output: 'paid' },
      ['And now?', '4'],
    ])
  }))

test('a stored chat with an unsaved answer and a queued message goes on', () =>
  simulate(async (app) => {
    await restore(app, 'chat-turns')
    let saved: UIMessage[] = []
    const chat = chatOf(
      app,
      (messages) => (saved = messages),
      () => saved,
    )
    const page = new ChatPage((request) => chat.handle(request, { user: 'größe' }))
    await page.sendMessage({ text: 'Never mind' }, { body: { whenBusy: 'queue' } })
    await sleep(app.world, 10_000)
    expect(saved.flatMap(outline)).toEqual([
      'Pay it',
      '1 approval-requested',
      'News 🦉',
      '2',
      'Never mind',
      '4',
    ])
  }))

test('a stored chat restores the answers that its page has missed', () =>
  simulate(async (app) => {
    await restore(app, 'chat-late-answers')
    let saved: UIMessage[] = []
    const chat = chatOf(app, (messages) => (saved = messages))
    const messages = ['Df50j8pKrqmyIarh', 'Wc5ysID3Z7i1EOce'].map(
      (id): UIMessage => ({ id, role: 'user', parts: [{ type: 'text', text: 'late' }] }),
    )
    const page = new ChatPage((request) => chat.handle(request, { user: 'ada' }), { messages })
    await page.sendMessage({ text: 'And now?' })
    expect(saved.flatMap(outline)).toEqual(['late', 'Re late.', 'late', 'Re late.', 'And now?', '5'])
  }))
