import { keySegment } from '../../core/block/names.ts'

// The keys of the bus, under /althing/bus/:
//
//     messages/MEMBER   a process's last messages, on its lease. Used only if the engine cannot broadcast
//     direct/TO/MEMBER  likewise, its last requests and replies to one other process
//     repliers/ID       the pattern of a reply handler, on its process's lease
//     exchanges/NAME    the kind of an exchange, and its bindings
//     chats/NAME/CHAT   the list of turns of a chat of althing/ai, on a lease once all are saved
//     live/             live streams: see live/live-records.ts and live/shared-texts.ts
export const busPrefix = '/althing/bus/'
export const messagesPrefix = `${busPrefix}messages/`
export const directPrefix = `${busPrefix}direct/`
export const repliersPrefix = `${busPrefix}repliers/`
export const exchangesPrefix = `${busPrefix}exchanges/`
export const chatsPrefix = `${busPrefix}chats/`
export const livePrefix = `${busPrefix}live/`
export const liveHeadsPrefix = `${livePrefix}heads/`
export const livePagesPrefix = `${livePrefix}pages/`
export const sharedTextsPrefix = `${livePrefix}shared/`

export function exchangeKey(name: string): string {
  return exchangesPrefix + keySegment('exchange', name)
}
