import type { Command } from 'commander'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { rabbit } from '../rabbit.ts'
import { addCommand } from '../../../cli/command-form.ts'
import { print } from '../../../cli/output.ts'
import { withStore } from '../../../cli/target.ts'
import { untilStopped } from '../../../cli/until-stopped.ts'

/** `althing queues bridge URL QUEUE --to QUEUE`, until SIGTERM or SIGINT. */
export function registerQueueBridgeCommand(queues: Command): void {
  addCommand(queues, 'bridge', {
    about: 'move messages between a queue of RabbitMQ and one here, until you stop it',
    takes: {
      '<rabbitmq>': 'URL of RabbitMQ: amqp://USER:PASSWORD@HOST:PORT/VHOST',
      '<queue>': 'name of the queue in RabbitMQ',
      '--to <queue>': 'its messages go to this queue here',
      '--from <queue>': 'the jobs of this queue here go to RabbitMQ',
    },
    run: ({ rabbitmq, queue, to, from, ...target }) => {
      const name = to ?? from
      if (name === undefined || (to !== undefined && from !== undefined))
        throw invalidArgument('--to', to, 'given, or --from in its place')
      const there = rabbit(rabbitmq, { queue })
      return withStore(target, async (althing) => {
        const stopping = new AbortController()
        const stopped = untilStopped().then(() => stopping.abort())
        const here = althing.queues.open(name)
        const ends = to === undefined ? { from: here, to: there } : { from: there, to: here }
        const bridge = await althing.queues.bridge({ ...ends, signal: stopping.signal })
        await print(target.json, { event: 'connected' }, 'connected; stop it with Ctrl-C\n')
        await stopped
        await bridge.close()
        await print(target.json, { event: 'closed', moved: bridge.moved }, `moved ${bridge.moved} messages\n`)
      })
    },
  })
}
