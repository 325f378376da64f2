import {
  MULTIPLEX_PAUSE_MS_FIRST,
  MULTIPLEX_PAUSE_MS_MAX,
  MULTIPLEX_PERIOD_MS,
  MULTIPLEX_REQUESTS_MIN,
} from "./limits.js";

/** Decides when a client opens a multiplexed call. */
export class MultiplexSchedule {
  #periodEnd = -Infinity;
  #requests = 0;
  #pausedUntil = -Infinity;
  #pauseMs = 0;

  /** Counts a short request, and returns whether a new call is due. */
  countRequest(now: number): boolean {
    if (now >= this.#periodEnd) {
      this.#periodEnd = now + MULTIPLEX_PERIOD_MS;
      this.#requests = 0;
    }
    return ++this.#requests === MULTIPLEX_REQUESTS_MIN && !this.isPaused(now);
  }

  isPaused(now: number): boolean {
    return now < this.#pausedUntil;
  }

  /** A call was refused, has broken, or has not answered in time. */
  recordFailure(now: number): void {
    if (this.isPaused(now)) return;
    this.#pauseMs = Math.min(Math.max(2 * this.#pauseMs, MULTIPLEX_PAUSE_MS_FIRST), MULTIPLEX_PAUSE_MS_MAX);
    this.#pausedUntil = now + this.#pauseMs;
  }

  /** A call has answered all its items. */
  recordSuccess(now: number): void {
    if (!this.isPaused(now)) this.#pauseMs = 0;
  }
}
