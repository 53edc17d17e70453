import { convertToModelMessages, generateId, isStepCount, smoothStream, streamText, type UIMessage } from 'ai'
import { db, model, tools, userOf } from './stand-ins.ts'

const onError = () => 'Something went wrong.'

async function answer(user: string, messages: UIMessage[], chatId: string) {
  const result = streamText({
    model,
    tools,
    toolApproval: { mail: 'user-approval' },
    onStepEnd: ({ usage }) => db.charge(user, usage.totalTokens),
    messages: await convertToModelMessages(messages, { tools, ignoreIncompleteToolCalls: true }),
    stopWhen: isStepCount(20),
    experimental_transform: smoothStream(),
  })
  return result.toUIMessageStreamResponse({
    originalMessages: messages,
    generateMessageId: generateId,
    sendReasoning: false,
    onError,
    onEnd: ({ messages }) => db.saveChat(user, chatId, messages),
  })
}

export async function route(request: Request): Promise<Response> {
  const user = await userOf(request)
  const { id, messages } = (await request.json()) as { id: string; messages: UIMessage[] }
  return await answer(user, messages, id)
}
