import { streamText, type UIMessage } from 'ai'
import type { Althing } from '../../blocks/althing.ts'
import { textFromBytes } from '../../core/base/bytes.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { sleep } from '../../core/block/test-bed.test-support.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { ChatOptions } from './chat-options.ts'
import { ChatPage } from './chat-page.test-support.ts'
import { openChat } from './index.ts'
import { finish, modelOf, outline, questionIn, text } from './turn-scene.test-support.ts'

/** Messages of 1 kB. The first has the word `opening`. */
export const historyOf = (length: number): UIMessage[] =>
  Array.from({ length }, (_, at) => ({
    id: `m${at}`,
    role: at % 2 === 0 ? 'user' : 'assistant',
    parts: [{ type: 'text', text: `${at === 0 ? 'opening' : at} 🦉 "`.padEnd(1_000, '.') }],
  }))

export async function storedText(store: Store): Promise<string> {
  const { kvs } = await readWholeRange(store, { key: '/', end: '0' })
  return kvs.map(({ key, value }) => key + textFromBytes(value)).join('\n')
}

/** A chat that notes the conversation of each answer and each save. A question with `slow` takes a minute. */
export function longChatOf(althing: Althing, options: Partial<ChatOptions> = {}, open = openChat) {
  const answered: UIMessage[][] = []
  const saved: UIMessage[][] = []
  const model = modelOf(async function* (request) {
    const question = questionIn(request).slice(0, 20)
    yield* text(`Re ${question}`)
    if (question.includes('slow')) await sleep(althing.world, 60_000)
    yield finish()
  })
  const chat = open(althing, 'chat', {
    answer({ messages, durable }) {
      answered.push(messages)
      const prompt = outline(messages.at(-1) as UIMessage).join()
      return streamText(durable({ model, prompt })).toUIMessageStream()
    },
    onEnd: ({ messages }) => void saved.push(messages),
    ...options,
  })
  const pageOf = (messages: UIMessage[], id = 'chat-1') =>
    new ChatPage((request) => chat.handle(request, { user: 'ada' }), { id, messages })
  return { chat, answered, saved, pageOf }
}
