import type { Duration } from 'althing'
import { reject, type Saga } from 'althing/transactions'

export interface Mailer {
  /** Sends once for each key. */
  send(text: string, key: string): unknown
}

export function approvalOf(mailer: Mailer, patience: Duration = '2d') {
  return async (saga: Saga, request: string): Promise<boolean> => {
    for (let asked = 0; asked < 5; asked++) {
      await saga.step('ask', ({ key }) => mailer.send(`Please approve ${request}`, key))
      const answer = await saga.race({
        decided: saga.waitFor<boolean>('decision'),
        silent: saga.sleep('patience', patience),
      })
      if (answer.name === 'decided') return answer.value
    }
    throw reject('nobody answered')
  }
}
