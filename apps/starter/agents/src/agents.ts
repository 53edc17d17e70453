// Each agent is an actor. A turn takes three methods, each with its own commit: ask, answer and finish.
import type { ModelMessage } from 'ai'
import { type Althing, isAlthingError } from 'althing'
import type { ActorContext } from 'althing/actors'
import type { LiveStream } from 'althing/messaging'
import { askModel } from './model.ts'

export interface Turn {
  readonly id: string
  readonly question: string
  /** Absent while the turn is waiting or running. */
  readonly answer?: string
  readonly error?: string
}

export const outputOf = (althing: Althing, agent: string, turn: string) =>
  althing.bus.live(`${agent}/${turn}`)

export function openAgents(althing: Althing) {
  return althing.actors.open('agents', {
    state: { pending: [] as Turn[] },
    timeout: '10m',
    failCycles: true,
    retry: { onThrow: true },
    readOnly: ['history'],
    methods: {
      ask(self, turn: Turn) {
        if (self.state.pending.length === 0) self.tell(self.id, 'answer', turn.id)
        self.set('pending', [...self.state.pending, turn])
        self.timers.set('forget', { after: '30d', method: 'forget' })
      },

      // If the process is killed, this runs again on another one, and browsers get a `reset`.
      async answer(self, id: string) {
        const [turn] = self.state.pending
        // The agent may have been deleted since the tell.
        if (turn?.id !== id) return
        const turns = self.list<Turn>('turns')
        const messages = [...(await turns.slice(-20)), turn].flatMap(messagesOf)
        const { answer, error } = await streamAnswer(self, outputOf(althing, self.id, id), messages)
        turns.push({ ...turn, answer, error })
        self.tell(self.id, 'finish', { id, error })
      },

      // The stream ends only after the commit, so a browser always ends with the stored answer.
      async finish(self, { id, error }: Pick<Turn, 'id' | 'error'>) {
        await outputOf(althing, self.id, id).end({ error })
        if (self.state.pending[0]?.id !== id) return
        self.set('pending', self.state.pending.slice(1))
        const [next] = self.state.pending
        if (next !== undefined) self.tell(self.id, 'answer', next.id)
      },

      async history(self) {
        const { pending } = self.state
        const stored = await self.list<Turn>('turns').slice(-50)
        return [...stored, ...pending.filter(({ id }) => !stored.some((turn) => turn.id === id))]
      },

      forget: (self) => self.destroy(),
    },
  })
}

function messagesOf({ question, answer }: Turn): ModelMessage[] {
  const asked = { role: 'user', content: question } as const
  return answer ? [asked, { role: 'assistant', content: answer }] : [asked]
}

async function streamAnswer(self: ActorContext<object>, live: LiveStream, messages: ModelMessage[]) {
  let error: string | undefined
  try {
    // The user may have stopped this turn while it waited.
    if ((await live.read())?.error !== 'stopped')
      // A complete answer is not read back. If that read failed, the retry would pay for the model again.
      return await live.produce(
        self,
        async ({ write, signal }) => {
          let answer = ''
          for await (const text of askModel(messages, signal)) {
            write(text)
            answer += text
          }
          return { answer, error: undefined }
        },
        { end: false },
      )
  } catch (cause) {
    // Althing's own errors are retried. A failed model call is stored, so that the user sees it.
    if (self.signal.aborted || (isAlthingError(cause) && cause.code !== 'stale-token')) throw cause
    if (!isAlthingError(cause)) console.error(`The model failed for ${self.id}: ${(cause as Error).message}`)
    error = 'the model failed'
  }
  const shown = await live.read()
  if (shown === undefined) throw new Error('the answer expired before it was stored')
  return { answer: shown.chunks.join(''), error: shown.error ?? error }
}
