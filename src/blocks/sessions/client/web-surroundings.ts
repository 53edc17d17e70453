/** What a client in a browser, or in any JavaScript runtime, has around it. Imports nothing of Node.js. */
export const webSurroundings = {
  timers: {
    after: (delayMs: number, callback: () => void): { cancel(): void } => {
      const timer = setTimeout(callback, delayMs)
      return { cancel: () => clearTimeout(timer) }
    },
  },
  random: { float: (): number => Math.random() },
}

/** The runtime's own class, where it has one. */
export function webSocketClass():
  | (new (
      url: string,
      protocols?: string | string[],
    ) => WebSocket)
  | undefined {
  return globalThis.WebSocket
}
