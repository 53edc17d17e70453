// Set up once in each worker, however many test files it runs.

// Listeners that pile up on an emitter are a leak, and fail the run. So does an unknown option.
process.on('warning', (warning) => {
  // Tests run the previous release without a setting on purpose.
  if (/COMPATIBILITY|DATE_AS_TEXT/.test(String(Reflect.get(warning, 'code')))) return
  // Tests start workers late. test/seams/warnings.test.ts checks this warning.
  if (Reflect.get(warning, 'code') === 'ALTHING_NO_EFFECT') return
  if (['MaxListenersExceededWarning', 'AlthingWarning'].includes(warning.name)) throw warning
})
