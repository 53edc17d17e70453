// The application's own login, tables and tools.
import { tool, type ToolSet, type UIMessage } from 'ai'
import { z } from 'zod'

export { model } from '../ai-sdk/stand-ins.ts'

export const userOf = async (_request: Request) => 'ada'

export const db = {
  chats: new Map<string, UIMessage[]>(),
  tokens: new Map<string, number>(),
  saveChat: async (user: string, chatId: string, messages: UIMessage[]) =>
    void db.chats.set(`${user}/${chatId}`, messages),
  charge: async (user: string, tokens = 0) => void db.tokens.set(user, (db.tokens.get(user) ?? 0) + tokens),
}

export const tools: ToolSet = {
  mail: tool({
    inputSchema: z.object({ to: z.string(), text: z.string() }),
    execute: async ({ to }) => `sent to ${to}`,
  }),
}
