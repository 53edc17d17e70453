// Each agent is an actor that holds its conversation.
import type { UIMessage } from 'ai'
import type { ActorContext, Althing } from 'althing'

/** As JSON, by their place in the conversation. */
const messagesOf = (self: ActorContext<object>) => self.map<string>('messages')
const recentOf = async (self: ActorContext<object>) =>
  (await messagesOf(self).entries({ reverse: true, limit: 40 })).reverse()
const parse = (text: string) => JSON.parse(text) as UIMessage

export function openAgents(althing: Althing) {
  return althing.actors.open('agents', {
    state: {},
    methods: {
      history: async (self) => (await recentOf(self)).map(([, text]) => text),

      /** Adds a message, or replaces the one with its id. Returns the conversation up to it. */
      async save(self, text: string) {
        const [{ id, role }, last] = [parse(text), await recentOf(self)]
        const next = String(Number(last.at(-1)?.[0] ?? 0) + 1).padStart(9, '0')
        const [place] = last.find(([, each]) => parse(each).id === id) ?? [next]
        messagesOf(self).set(place, text)
        // A question that is edited or asked again replaces all that came after it.
        for (const [each] of last) if (each > place && role === 'user') messagesOf(self).delete(each)
        self.timers.set('forget', { after: '30d' })
        return [...last.filter(([each]) => each < place).map(([, each]) => each), text]
      },

      forget: (self) => self.destroy(),
    },
  })
}

export type Agents = ReturnType<typeof openAgents>

export async function historyOf(agents: Agents, agent: string): Promise<UIMessage[]> {
  return (await agents.call(agent, 'history')).map(parse)
}

/** With the same `key`, a repeated call saves nothing again. */
export async function save(
  agents: Agents,
  agent: string,
  message: UIMessage,
  key?: string,
): Promise<UIMessage[]> {
  return (await agents.call(agent, 'save', JSON.stringify(message), { key })).map(parse)
}
