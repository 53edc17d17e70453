// Each agent is an actor. It holds the conversation, and runs one turn at a time.
import type { ModelMessage } from 'ai'
import { type Althing, isAlthingError } from 'althing'
import type { ActorContext } from 'althing/actors'
import { type Outcome, openTurns, outputOf } from './turns.ts'

/** It has no `answer` while it is waiting or running. */
export interface Turn extends Outcome {
  readonly question: string
}

type Self = ActorContext<{ pending: Turn[] }>

export function openAgents(althing: Althing) {
  const turns = openTurns(althing, (agent, outcome): Promise<void> => agents.tell(agent, 'finish', outcome))

  // Ends the turn and its sub-agents, even if their process has died. To undo their steps, use `cancel`.
  async function interrupt(self: Self, id: string) {
    await turns.terminate(`${self.id}/${id}`, { reason: 'the user stopped it' }).catch(ignoreNotFound)
    await outputOf(althing, self.id, id).end({ error: 'stopped' })
  }

  const agents = althing.actors.open('agents', {
    state: { pending: [] as Turn[] },
    timeout: '2m',
    retry: { onThrow: true, attempts: 20 },
    readOnly: ['history'],
    methods: {
      ask(self, turn: Turn) {
        self.set('pending', [...self.state.pending, turn])
        self.tell(self.id, 'startNext')
        self.timers.set('forget', { after: '30d', method: 'forget' })
      },

      // Does nothing if that turn is running already.
      async startNext(self) {
        const [turn] = self.state.pending
        if (turn === undefined) return
        const messages = [...(await self.list<Turn>('turns').slice(-20)), turn].flatMap(messagesOf)
        await turns.start({ agent: self.id, id: turn.id, messages }, { id: `${self.id}/${turn.id}` })
      },

      finish: (self, outcome: Outcome) => storeTurn(althing, self, outcome),
      endOutput: (self, { id, error }: Outcome) => outputOf(althing, self.id, id).end({ error }),
      history: async (self) =>
        [...(await self.list<Turn>('turns').slice(-50)), ...self.state.pending].filter(isFirstWithId),

      async stop(self, id: string) {
        if (!self.state.pending.some((turn) => turn.id === id)) return
        await interrupt(self, id)
        await storeTurn(althing, self, { id, error: 'stopped' })
      },

      async forget(self) {
        for (const { id } of [...self.state.pending, ...(await self.list<Turn>('turns').slice())]) {
          await interrupt(self, id)
          await turns.erase(`${self.id}/${id}`)
          await outputOf(althing, self.id, id).erase()
        }
        self.destroy()
      },
    },
  })
  return { agents, turns }
}

/** A stopped or failed turn keeps the text that the user has seen. */
async function storeTurn(althing: Althing, self: Self, { id, answer, error }: Outcome): Promise<void> {
  const turn = self.state.pending.find((each) => each.id === id)
  if (turn === undefined) return
  const shown = answer === undefined ? await outputOf(althing, self.id, id).read() : undefined
  answer ??= shown?.chunks.map((chunk) => (chunk.type === 'text-delta' ? chunk.delta : '')).join('') ?? ''
  self.list<Turn>('turns').push({ ...turn, answer, error })
  self.set(
    'pending',
    self.state.pending.filter((each) => each !== turn),
  )
  // Tells follow the commit, so a browser that sees the end also finds the stored answer.
  self.tell(self.id, 'endOutput', { id, error })
  self.tell(self.id, 'startNext')
}

function messagesOf({ question, answer }: Turn): ModelMessage[] {
  const asked = { role: 'user', content: question } as const
  return answer ? [asked, { role: 'assistant', content: answer }] : [asked]
}

/** A read-only method runs beside the others, so it may see a turn both stored and pending. */
function isFirstWithId({ id }: Turn, at: number, all: Turn[]): boolean {
  return all.findIndex((turn) => turn.id === id) === at
}

export function ignoreNotFound(error: unknown): void {
  if (!isAlthingError(error, 'not-found')) throw error
}
