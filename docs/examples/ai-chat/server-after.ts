import { convertToModelMessages, generateId, isStepCount, smoothStream, streamText } from 'ai'
import { open } from 'althing'
import { type ChatTurn, openChat } from 'althing/ai'
import { db, model, tools, userOf } from './stand-ins.ts'

const onError = () => 'Something went wrong.'

async function answer({ user, messages, durable }: ChatTurn) {
  const result = streamText(
    durable({
      model,
      tools,
      toolApproval: { mail: 'user-approval' },
      onStepEnd: ({ usage }) => db.charge(user, usage.totalTokens),
      messages: await convertToModelMessages(messages, { tools, ignoreIncompleteToolCalls: true }),
      stopWhen: isStepCount(20),
      experimental_transform: smoothStream(),
    }),
  )
  return result.toUIMessageStream({
    originalMessages: messages,
    generateMessageId: generateId,
    sendReasoning: false,
    onError,
  })
}

export const althing = await open('memory:')
const chat = openChat(althing, 'chat', {
  answer,
  onError,
  onEnd: ({ user, chatId, messages }) => db.saveChat(user, chatId, messages),
})

export async function route(request: Request): Promise<Response> {
  const user = await userOf(request)
  return await chat.handle(request, {
    user,
    messages: ({ chatId, messages }) => db.saveChat(user, chatId, messages).then(() => messages),
  })
}
