import { expect, test } from 'vitest'
import { simulate } from '../../../core/block/test-bed.test-support.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import type { HttpProbe, World } from '../../../core/contracts/world.ts'
import { notifyWebhook } from './alert-webhook.ts'

// alertmanager#1822
test('the failure of a webhook names its host, but not the secrets in its URL', () =>
  simulate(async ({ world: { clock } }) => {
    const http = ({ url }: HttpProbe) => Promise.reject(new AlthingError('timeout', `${url}: no answer`))
    const world = { clock, probes: { http } } as unknown as World
    const told = notifyWebhook(world, { url: 'https://ada:secret@chat/hooks/secret?key=secret' }, 'test', [])
    await expect(told).rejects.toMatchObject({ code: 'timeout', message: 'https://chat: no answer' })
  }))
