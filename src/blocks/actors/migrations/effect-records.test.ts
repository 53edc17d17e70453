import { expect, test } from 'vitest'
import { putJson } from '../../../core/block/key-operations.ts'
import { eventually, simulate } from '../../../core/block/test-bed.test-support.ts'
import { QueueService } from '../../queues/queue-service.ts'
import { openCounters } from '../actors.test-support.ts'

test('owned work that 0.7 left in the outbox reaches its queue', () =>
  simulate(async (app) => {
    const effect = {
      id: 'ada',
      type: 'job',
      target: 'mail (onEnd needs Althing 0.5)',
      input: 'hi',
      settings: {},
      onEnd: { target: 'mail', method: 'run' },
    }
    await app.store.txn({ then: [putJson('/althing/actors/counters/outbox/0/1.1.host', effect)] })
    const mail = new QueueService(app).open<string>('mail')
    const handled: string[] = []
    mail.process(({ data }) => void handled.push(data))
    await openCounters(app, { partitions: 1, targets: [mail] }).host()
    await eventually(app.world, () => expect(handled).toEqual(['hi']))
  }))
