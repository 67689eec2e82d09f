// Package fair schedules background work, such as deliveries and reminders, so that parties whose tasks hang or pile up
// don't delay the others.
//
// A running task takes places. The more places a party holds, the more it has to leave free for others, and parties that
// hold similar numbers take turns. Tasks also start in bounded bursts, so that a backlog doesn't overload the database. A
// task that is still running after [SlowAfter] no longer counts toward the burst.
package fair
