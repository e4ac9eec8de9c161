package main

// TestValues_generatedTypes replaces this file with types that call add.
