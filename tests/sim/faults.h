/*
 * Injects faults into a simulated cluster: crashes, power cuts, restarts,
 * pauses, partitions, connection resets, slow links, clock changes, hung
 * databases, and slow, hung, full or broken disks.
 */
#pragma once

#include <stdint.h>

/*
 * Starts random faults, at most every_max_us apart; 0: none. With
 * `limits_drift`, clocks differ only as much as read leases allow.
 */
void faults_begin(uint64_t every_max_us, bool limits_drift);
/*
 * Gives each link and disk a speed of its own, and another whenever faults
 * heal. The members then learn of a commit at very different times.
 */
void faults_make_uneven(void);
/* Stops the faults and heals those that are active, except for pauses. */
void faults_end(void);
uint64_t faults_count(void);

/*
 * Partitions the network: a host reaches only those with the same side_of[]
 * value. It lasts until the next call or faults_heal().
 */
void faults_partition(const unsigned side_of[]);
void faults_heal(void);

/*
 * Slows down the syncs and votes of all hosts, some or none. That outlasts
 * faults_end(), so that the last elections must cope with it.
 */
void faults_draw_syncs(void);
void faults_heal_syncs(void);
