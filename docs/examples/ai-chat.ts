// Has the same conversation with one chat, before and after it moves to Althing.
import { setTimeout as sleep } from 'node:timers/promises'
import { isToolUIPart } from 'ai'
import { browserOf } from './ai-chat/browser.ts'
import * as pageAfter from './ai-chat/page-after.ts'
import * as pageBefore from './ai-chat/page-before.ts'
import * as serverAfter from './ai-chat/server-after.ts'
import * as serverBefore from './ai-chat/server-before.ts'
import { db } from './ai-chat/stand-ins.ts'

for (const [page, server] of [
  [pageBefore, serverBefore],
  [pageAfter, serverAfter],
] as const) {
  db.chats.clear()
  db.tokens.clear()
  const { chat, stop } = page.useConversation(browserOf(server.route), 'chat-1', [])
  await sleep(100)
  await chat.sendMessage({ text: 'Say hello to Ada' })
  const approval = chat.lastMessage?.parts.find(isToolUIPart)?.approval
  await chat.addToolApprovalResponse({ id: approval?.id ?? '', approved: true })
  while (chat.lastMessage?.parts.at(-1)?.type !== 'text' || chat.status !== 'ready') await sleep(10)
  await stop()
  const saved = db.chats.get('ada/chat-1')
  const isSaved = saved?.at(-1)?.id === chat.lastMessage.id
  console.log(
    saved
      ?.at(-1)
      ?.parts.map(({ type }) => type)
      .join(),
    isSaved,
    db.tokens.get('ada'),
  )
}
await serverAfter.althing.close()
