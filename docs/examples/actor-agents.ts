import { open } from 'althing'

async function askModel(messages: string[], signal: AbortSignal): Promise<string> {
  signal.throwIfAborted()
  return `You said: ${messages.at(-1)}`
}

const althing = await open('memory:')
const reminders = althing.queues.open<string>('reminders')
const chats = althing.actors.open('chats', {
  state: { turns: 0 },
  timeout: '10m',
  readOnly: ['history'],
  targets: [reminders],
  methods: {
    async say(self, text: string) {
      const messages = self.list<string>('messages')
      messages.push(text)
      const answer = await askModel(await messages.slice(-20), self.signal)
      messages.push(answer)
      self.set('turns', self.state.turns + 1)
      self.timers.set('nudge', { after: '1d' })
      return answer
    },
    history: (self) => self.list<string>('messages').slice(-100),
    nudge: (self) => self.addJob(reminders, self.id),
  },
})
await chats.host()

console.log(await chats.call('ada', 'say', 'Hello')) // You said: Hello
console.log(await chats.call('ada', 'history'))
await chats.skipTime('ada', '1d')
console.log(await chats.list({ prefix: 'a' }))
await chats.destroy('ada')
await althing.close()
