import { expect, test } from 'vitest'
import { nextOwnership, type OwnershipEvent, type OwnershipPhase } from './ownership-phases.ts'

test.each<[string, OwnershipPhase, OwnershipEvent[], OwnershipPhase, string]>([
  ['a takeover', 'recovering', ['recovered'], 'serving', 'routeHeldCalls'],
  ['no handover before the receipts are read', 'recovering', ['drain', 'release'], 'recovering', ''],
  ['a shutdown during a takeover', 'recovering', ['close', 'recovered'], 'closed', 'routeHeldCalls'],
  ['a loss during a takeover', 'recovering', ['lose', 'recovered'], 'released', 'forget routeHeldCalls'],
  ['a handover', 'serving', ['drain', 'release', 'lose'], 'released', 'forget'],
  ['no release without a drain', 'serving', ['release'], 'serving', ''],
  ['a handover that is called off', 'serving', ['drain', 'resume', 'resume'], 'serving', 'startDeliveries'],
  ['a closing host does not reopen', 'draining', ['close', 'resume'], 'closed', ''],
  ['a closing host hands over', 'serving', ['close', 'drain', 'release'], 'released', 'forget'],
  ['a loss', 'serving', ['lose', 'close'], 'released', 'forget'],
  ['a loss during a handover', 'draining', ['lose', 'resume'], 'released', 'forget'],
  ['the end of a shutdown', 'closed', ['lose'], 'released', 'forget'],
])('%s', (_, first, events, last, expected) => {
  let phase = first
  const effects = events.flatMap((event) => {
    const next = nextOwnership(phase, event)
    phase = next.phase
    return next.effects
  })
  expect([phase, effects.join(' ')]).toEqual([last, expected])
})
