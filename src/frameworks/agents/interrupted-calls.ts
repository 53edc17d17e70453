// A crash may interrupt a tool call after it has taken effect. An MCP server gets no idempotency key, so its tool runs
// again only if the server says that this is safe. Otherwise the model is told, and can check what has happened.

export const interruptedText =
  'The call was interrupted, and may have taken effect. Check that before you repeat it.'

/** Reads the `annotations` of an MCP tool. */
export function isSafeToRepeat(annotations: unknown): boolean {
  const { readOnlyHint, idempotentHint } = Object(annotations) as Record<string, unknown>
  return readOnlyHint === true || idempotentHint === true
}
