import type { IncomingMessage } from 'node:http'
import type { UIMessageChunk } from 'ai'
import type { WebSocket } from 'ws'
import { z } from 'zod'
import { isAlthingError } from '../../althing.ts'
import { postIdForm } from '../api/forms.ts'
import { operation } from '../api/operations.ts'
import { budgetOf, defaultTokensPerMinute, priorities } from '../model-budget.ts'
import type { StartService } from '../service.ts'
import { limitPerAgent } from '../services/agent-limit.ts'
import type { ChosenModel } from './choose-model.ts'
import { type Question, turnsName } from './questions.ts'
import { takeTurn } from './turn.ts'

export { chooseModel } from './choose-model.ts'

const answersPerMinute = 10
const closeCodes = { refused: 1008, tryAgain: 1013 }
/** A stream that has expired looks like one that has not begun, so a socket would wait for ever. */
const maxFollowMs = 300_000

/** Runs the turns that guests' posts start, and streams each at `/answer?post=ID`. */
export function answersBy(
  chosen: ChosenModel,
  tokensPerMinute: number = defaultTokensPerMinute.scripted,
): StartService {
  return (context) => {
    const { althing, agents } = context
    const output = (id: string) => althing.bus.live<UIMessageChunk>(`agora.answer/${id}`)
    const parts = {
      ...context,
      ...chosen,
      output,
      budget: budgetOf(althing, tokensPerMinute).for({ key: 'guests', priority: priorities.guest }),
      admit: limitPerAgent(althing, 'answers', answersPerMinute),
    }
    const turns = althing.workflows.open(
      turnsName,
      (workflow, question: Question) => takeTurn(workflow, question, parts),
      { output, concurrency: 20, perKey: { concurrency: 2 }, keepFor: '15m' },
    )

    async function follow(socket: WebSocket, request: IncomingMessage): Promise<void> {
      const { data: id } = postIdForm.safeParse(new URLSearchParams(request.url?.split('?')[1]).get('post'))
      if (id === undefined || (await agents.read(id)).answerer === undefined)
        return socket.close(closeCodes.refused, 'no agent answers this post')
      if (socket.readyState !== socket.OPEN) return
      const timer = setTimeout(() => socket.close(closeCodes.refused, 'no answer came'), maxFollowMs).unref()
      socket.once('close', () => clearTimeout(timer))
      await output(id).webSocket(request, socket)
    }

    const about = { model: chosen.model.modelId, isScripted: chosen.isScripted }
    return {
      operations: [
        operation({
          name: 'answers',
          route: 'GET /answers',
          caller: 'anyone',
          form: z.strictObject({}),
          run: () => about,
        }),
      ],
      sockets: {
        '/answer': (socket, request) => {
          socket.on('error', () => socket.terminate())
          follow(socket, request).catch((error: unknown) =>
            socket.close(isAlthingError(error, 'not-found') ? closeCodes.refused : closeCodes.tryAgain),
          )
        },
      },
      close: () => turns.close(),
    }
  }
}
