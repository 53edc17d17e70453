/** For browsers and other clients: no other package, and nothing of Node.js. */
export {
  SessionCloseEvent,
  SessionConnectionEvent,
  SessionMessageEvent,
  SessionRestartEvent,
} from './session-events.ts'
export { type PlainSocket, SessionSocket, type SessionSocketOptions } from './session-socket.ts'
