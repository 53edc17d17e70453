import { keySegment } from '../../core/block/names.ts'

/**
 * Where the bus is in the store:
 *
 *     messages/MEMBER   the last message of a program, on its lease: only where the engine cannot broadcast
 *     direct/TO/MEMBER  likewise, its last requests and replies to one other program
 *     repliers/ID       the pattern that somebody replies to, on its lease
 *     exchanges/NAME    the kind of an exchange, and its bindings
 *     chats/NAME/CHAT   the latest turn of a chat of althing/ai, on a lease
 *     live/             live streams: see live/live-records.ts
 */
export const busPrefix = '/althing/bus/'
export const messagesPrefix = `${busPrefix}messages/`
export const directPrefix = `${busPrefix}direct/`
export const repliersPrefix = `${busPrefix}repliers/`
export const exchangesPrefix = `${busPrefix}exchanges/`
export const chatsPrefix = `${busPrefix}chats/`
export const livePrefix = `${busPrefix}live/`
export const liveHeadsPrefix = `${livePrefix}heads/`
export const livePagesPrefix = `${livePrefix}pages/`

export function exchangeKey(name: string): string {
  return exchangesPrefix + keySegment('exchange', name)
}
